//! Many changes of the core in one build, each behind a switch ("mutant schemata").
//!
//! A build takes up to a minute, and most bugs are caught in a second. So a function gets all bodies that any change gives it, and a variable of
//! the environment picks the change:
//!
//! ```text
//! fn quorum(&self) -> usize {
//!     match crate::planted() {
//!         Some(7) => { self.len() / 2 }
//!         _ => { self.len() / 2 + 1 }
//!     }
//! }
//! ```
//!
//! This happens in a copy: the core itself has no switch. The source is as `rustfmt` writes it, so the indentation says where a function ends.

use std::collections::BTreeMap;
use std::ops::Range;

/// The variable of the environment with the number of the change. Without it, the core is unchanged.
pub(super) const VARIABLE: &str = "RAFT_SIM_PLANTED";

/// The function that the switches call, for the end of `lib.rs`.
pub(super) fn selector() -> String {
    format!(
        "#[inline]
fn planted() -> Option<usize> {{
    extern crate std;
    static NUMBER: std::sync::OnceLock<Option<usize>> = std::sync::OnceLock::new();
    *NUMBER.get_or_init(|| std::env::var({VARIABLE:?}).ok()?.parse().ok())
}}
"
    )
}

/// A source file, cut at the braces of its functions.
struct Parts {
    /// What comes before each body, and after the last one.
    frames: Vec<String>,
    bodies: Vec<String>,
}

impl Parts {
    fn of(text: &str) -> Parts {
        let mut parts = Parts { frames: Vec::new(), bodies: Vec::new() };
        let mut lines = text.split_inclusive('\n').peekable();
        let mut frame = String::new();
        // Where the signature under way begins in the frame.
        let mut begin = None;
        while let Some(line) = lines.next() {
            if begins_function(line) {
                begin = Some(frame.len());
            }
            frame += line;
            let is_end = line.trim_end().ends_with(['{', '}', ';']);
            let Some(begin) = begin.take_if(|_| is_end) else { continue };
            let signature = &frame[begin..];
            // Two bodies would return two different types.
            let is_opaque =
                signature.rsplit_once(") -> ").is_some_and(|(_, result)| result.contains("impl "));
            if line.trim_end().ends_with('{') && !is_opaque {
                let closing = format!("{}}}", &signature[..signature.len() - signature.trim_start().len()]);
                let body = std::iter::from_fn(|| lines.next_if(|line| line.trim_end() != closing));
                parts.bodies.push(body.collect());
                parts.frames.push(std::mem::take(&mut frame));
            }
        }
        parts.frames.push(frame);
        parts
    }

    /// The lines outside of the bodies, without comments.
    fn declarations(&self) -> impl Iterator<Item = &str> {
        let lines = self.frames.iter().flat_map(|frame| frame.lines()).map(str::trim);
        lines.filter(|line| !line.is_empty() && !line.starts_with("//"))
    }
}

/// A `const fn` does not count: it can't read a switch.
fn begins_function(line: &str) -> bool {
    let line = line.trim_start();
    let rest = line.strip_prefix("pub(").and_then(|rest| rest.split_once(") ")).map(|(_, rest)| rest);
    rest.or(line.strip_prefix("pub ")).unwrap_or(line).starts_with("fn ")
}

/// Whether a change stays inside the bodies of functions. Any other change needs a build of its own.
pub(super) fn is_switchable(original: &str, changed: &str) -> bool {
    Parts::of(original).declarations().eq(Parts::of(changed).declarations())
}

/// A source file with switches.
#[derive(Default)]
pub(super) struct Switched {
    pub(super) text: String,
    /// The bytes of each changed body, and the number of its change.
    owners: Vec<(Range<usize>, usize)>,
}

impl Switched {
    /// Joins the versions of a file, given by the number of their change. Each one must be [switchable](is_switchable).
    pub(super) fn join(original: &str, versions: &BTreeMap<usize, &str>) -> Switched {
        let original = Parts::of(original);
        let versions: Vec<_> = versions.iter().map(|(number, text)| (*number, Parts::of(text))).collect();
        let mut file = Switched::default();
        for (place, frame) in original.frames.iter().enumerate() {
            file.text += frame;
            let Some(body) = original.bodies.get(place) else { break };
            let others = versions.iter().map(|(number, parts)| (*number, &parts.bodies[place]));
            let others: Vec<_> = others.filter(|(_, other)| *other != body).collect();
            if others.is_empty() {
                file.text += body;
                continue;
            }
            file.text += "match crate::planted() {\n";
            for (number, other) in others {
                let begin = file.text.len();
                // With `return`, the compiler blames this arm for a wrong type, and not the next one.
                file.text += &format!("Some({number}) => return {{\n{other}}},\n");
                file.owners.push((begin..file.text.len(), number));
            }
            file.text += &format!("_ => {{\n{body}}}\n}}\n");
        }
        file
    }

    /// The change that a byte of the text belongs to.
    pub(super) fn owner(&self, byte: usize) -> Option<usize> {
        self.owners.iter().find(|(bytes, _)| bytes.contains(&byte)).map(|(_, number)| *number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOURCE: &str = "\
const LIMIT: u8 = 1;
impl Log {
    /// The old words.
    pub(in crate::raft) fn last(
        &self,
    ) -> u8 {
        if true {
            return 2;
        }
        3
    }
    fn all(&self) -> impl Iterator<Item = u8> {
        0..4
    }
    const fn first() -> u8 {
        5
    }
}
";

    #[test]
    fn only_the_bodies_of_plain_functions_can_be_switched() {
        let is_switchable = |word| is_switchable(SOURCE, &SOURCE.replace(word, "9"));
        assert_eq!(["2", "3", "old"].map(is_switchable), [true; 3]);
        assert_eq!(["1", "4", "5", "&self,"].map(is_switchable), [false; 4]);
    }

    #[test]
    fn each_change_has_its_own_body_and_the_original_stays() {
        assert_eq!(Switched::join(SOURCE, &BTreeMap::new()).text, SOURCE);
        let (one, other) = (SOURCE.replace('2', "22"), SOURCE.replace('3', "33"));
        let file = Switched::join(SOURCE, &BTreeMap::from([(6, &*one), (7, &*other)]));
        let owner = |word| file.owner(file.text.rfind(word).unwrap());
        assert_eq!(["22", "33", "return 2;"].map(owner), [Some(6), Some(7), None]);
    }
}
