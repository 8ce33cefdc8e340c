//! The short names of the core, such as `t3.i17` and `n2x1`, in words.

/// The incarnation of a node's first disk.
const FIRST_DISK: u64 = 1;

/// Spells out the core's short names for terms, entries and members. For example, `t3.i17` becomes "entry 17 of term
/// 3".
#[must_use]
pub fn plain(text: &str) -> String {
    let is_part = |letter: char| letter.is_ascii_alphanumeric() || letter == '.';
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while !rest.is_empty() {
        let end = rest.find(|letter| !is_part(letter)).unwrap_or(rest.len());
        let (name, after) = rest.split_at(end);
        let end_of_sentence = name.len() - name.trim_end_matches('.').len();
        let (name, stop) = name.split_at(name.len() - end_of_sentence);
        let is_named = out.ends_with("entry ");
        out += &word(name, is_named).unwrap_or_else(|| name.to_owned());
        out += stop;
        let other = after.find(is_part).unwrap_or(after.len());
        out += &after[..other];
        rest = &after[other..];
    }
    out
}

/// One short name in words. `is_named`: "entry" stands before it.
fn word(name: &str, is_named: bool) -> Option<String> {
    let entry = if is_named { "" } else { "entry " };
    if let Some((term, index)) = name.split_once('.') {
        let (term, index) = (number(term, 't')?, number(index, 'i')?);
        return Some(if index == 0 {
            "nothing".to_owned()
        } else {
            format!("{entry}{index} of term {term}")
        });
    }
    if let Some((node, disk)) = name.split_once('x') {
        let (node, disk) = (number(node, 'n')?, disk.parse::<u64>().ok()?);
        let is_first = disk == FIRST_DISK;
        return Some(if is_first { format!("n{node}") } else { format!("n{node} (with a new disk)") });
    }
    let term = number(name, 't').map(|term| format!("term {term}"));
    let in_log = |index| if index == 0 { "nothing".to_owned() } else { format!("{entry}{index}") };
    term.or_else(|| number(name, 'i').map(in_log))
}

/// A number with its noun: "1 node", "2 nodes".
#[must_use]
#[doc(hidden)]
pub fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

fn number(name: &str, letter: char) -> Option<u64> {
    name.strip_prefix(letter)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_names_become_words_and_all_else_stays() {
        for (short, words) in [
            ("n3x1 leads in t4, and so did n1x1", "n3 leads in term 4, and so did n1"),
            ("n1x7 has i5 after t3.i17.", "n1 (with a new disk) has entry 5 after entry 17 of term 3."),
            ("the committed entry i5; it ended at t0.i0", "the committed entry 5; it ended at nothing"),
            ("time it is 10.0.0.1:7000, ti5 x4 n2", "time it is 10.0.0.1:7000, ti5 x4 n2"),
            ("", ""),
        ] {
            assert_eq!(plain(short), words);
        }
    }
}
