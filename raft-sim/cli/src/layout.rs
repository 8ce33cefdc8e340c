//! Numbers and lines for a terminal.

use std::time::Duration;

use indicatif::{HumanCount, ProgressBar};

/// A hunt or a replay prints at most so many lines, unless the user asks for more.
pub(crate) const LINES_MAX: usize = 25;
/// The width of a line.
const COLUMNS: usize = 110;

/// A line of an overview.
pub(crate) fn item(title: &str, text: &str) -> String {
    format!("  {title:<9} {text}")
}

/// `text` after `prefix`, in at most `lines_max` lines. Further lines begin below the first word. Dots stand
/// for what is left out.
pub(crate) fn wrap(prefix: &str, text: &str, lines_max: usize) -> String {
    const DOTS: &str = " ...";
    let indent = prefix.chars().count();
    let room = COLUMNS.saturating_sub(indent).max(2 * DOTS.len());
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut().filter(|line| line.chars().count() + word.chars().count() < room) {
            Some(line) => line.extend([" ", word]),
            None => lines.extend(Vec::from_iter(word.chars()).chunks(room).map(String::from_iter)),
        }
    }
    if lines.len() > lines_max {
        lines.truncate(lines_max);
        let last = lines.pop().unwrap_or_default();
        lines.push(last.chars().take(room - DOTS.len()).chain(DOTS.chars()).collect());
    }
    format!("{prefix}{}", lines.join(&format!("\n{:indent$}", "")))
}

/// Shows a spinner while `work` runs, which may change the message.
pub fn with_spinner<T>(message: &str, work: impl FnOnce(&ProgressBar) -> T) -> T {
    let bar = ProgressBar::new_spinner().with_message(message.to_owned());
    bar.enable_steady_tick(Duration::from_millis(200));
    let result = work(&bar);
    bar.finish_and_clear();
    result
}

/// 1234567 as 1,234,567.
pub fn group(number: u64) -> String {
    HumanCount(number).to_string()
}

/// A number in few columns: 123,456 and 1.2 M.
pub(crate) fn amount(number: u64) -> String {
    let units = [(1_000_000_000_000, "T"), (1_000_000_000, "G"), (1_000_000, "M")];
    match units.into_iter().find(|(unit, _)| number >= *unit) {
        Some((unit, name)) => format!("{}.{} {name}", number / unit, number % unit / (unit / 10)),
        None => group(number),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_grouped_by_three() {
        assert_eq!([0, 999, 1_000, 1_234_567].map(group), ["0", "999", "1,000", "1,234,567"]);
    }

    #[test]
    fn large_numbers_get_a_unit() {
        assert_eq!([999_999, 1_290_000, 38_000_000_000].map(amount), ["999,999", "1.2 M", "38.0 G"]);
    }

    #[test]
    fn any_text_keeps_to_its_lines_and_columns() {
        assert_eq!(wrap("  found: ", "two\nlines", 2), "  found: two lines");
        for text in ["§ word ".repeat(100), "x".repeat(1_000)] {
            let wrapped = wrap("  found: ", &text, 3);
            assert_eq!(wrapped.lines().count(), 3);
            assert!(wrapped.lines().all(|line| line.chars().count() <= COLUMNS), "{wrapped}");
            assert!(wrapped.ends_with(" ..."), "{wrapped}");
        }
    }
}
