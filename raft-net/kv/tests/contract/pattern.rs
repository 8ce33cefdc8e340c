//! Texts with `$name` for a number and `$_` for anything.

use std::collections::BTreeMap;

/// The numbers that have a name: ports, process ids, versions, sessions.
pub(super) type Numbers = BTreeMap<String, String>;

/// Whether the whole text fits the pattern. If it does, new names get their numbers.
pub(super) fn matches(pattern: &str, text: &str, numbers: &mut Numbers) -> bool {
    let Some((before, name, after)) = first_name(pattern) else { return pattern == text };
    let Some(text) = text.strip_prefix(before) else { return false };
    if name == "_" {
        return (0..=text.len()).filter_map(|at| text.get(at..)).any(|rest| matches(after, rest, numbers));
    }
    let (number, rest) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    let is_same = !number.is_empty() && numbers.get(name).is_none_or(|known| known == number);
    let fits = is_same && matches(after, rest, numbers);
    if fits {
        numbers.insert(String::from(name), String::from(number));
    }
    fits
}

/// The text with the number of each name.
pub(super) fn expand(text: &str, numbers: &Numbers) -> String {
    let Some((before, name, after)) = first_name(text) else { return String::from(text) };
    let number = numbers.get(name).unwrap_or_else(|| panic!("no earlier step has set ${name}"));
    format!("{before}{number}{}", expand(after, numbers))
}

fn first_name(text: &str) -> Option<(&str, &str, &str)> {
    let (before, rest) = text.split_once('$')?;
    let length =
        if rest.starts_with('_') { 1 } else { rest.bytes().take_while(u8::is_ascii_alphanumeric).count() };
    let (name, after) = rest.split_at(length);
    Some((before, name, after))
}

#[test]
fn a_name_keeps_its_number_and_the_whole_text_must_fit() {
    let mut numbers = Numbers::new();
    assert!(!matches("at $version.", "at 11!", &mut numbers));
    assert!(matches("at $version.", "at 12.", &mut numbers));
    assert!(matches("$_ at $version", "ok at 12", &mut numbers));
    for other in ["ok at 13", "ok at 120", "ok at ", "ok at 12 more"] {
        assert!(!matches("$_ at $version", other, &mut numbers), "{other}");
    }
    assert_eq!(expand("$version.1", &numbers), "12.1");
}
