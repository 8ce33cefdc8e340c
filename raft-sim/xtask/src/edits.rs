//! Find-and-replace edits of the core's source.
//!
//! An edit names no file and no line, and its match ignores white space and comment lines. So it still applies after its function has
//! moved, or has been indented or wrapped anew.

use std::ops::Range;
use std::path::Path;

use raft_sim_cli::shared::read;
use serde::Deserialize;

use crate::checkout::files;
use crate::workspace::{CRATES, Change};

/// Replaces the only place where a text occurs.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Edit {
    /// The name of the function in which the text begins. Without this, the text must be unique in the whole core.
    function: Option<String>,
    find: String,
    replace: String,
}

/// The source files of the core, without those of its tests.
pub(crate) struct Sources(Vec<Source>);

struct Source {
    /// From the root of the checkout.
    path: String,
    text: String,
    /// The text without white space and comment lines, and for each of its bytes the offset in the text.
    code: String,
    offsets: Vec<usize>,
}

impl Sources {
    pub(crate) fn read(root: &Path) -> Result<Sources, String> {
        let mut sources = Vec::new();
        for folder in CRATES {
            for path in
                files(root, folder, &["tests", "tests.rs"])?.into_iter().filter(|it| it.ends_with(".rs"))
            {
                sources.push(Source::new(read(&root.join(&path))?, path));
            }
        }
        Ok(Sources(sources))
    }

    /// The files that the edits change, with their new texts.
    pub(crate) fn apply(&self, edits: &[Edit]) -> Result<Change, String> {
        let mut places = edits.iter().map(|edit| self.locate(edit)).collect::<Result<Vec<_>, _>>()?;
        places.sort_by_key(|(_, bytes, _)| bytes.start);
        let mut change = Change::new();
        for (source, bytes, edit) in places.into_iter().rev() {
            // The switches of a build find the end of a function by its indentation.
            let line = source.text[..bytes.start].rsplit('\n').next().unwrap_or_default();
            let new_line = format!("\n{}", &line[..line.len() - line.trim_start().len()]);
            let text = change.entry(source.path.clone()).or_insert_with(|| source.text.clone());
            text.replace_range(bytes, &edit.replace.trim().replace('\n', &new_line));
        }
        Ok(change)
    }

    fn locate<'a>(&'a self, edit: &'a Edit) -> Result<(&'a Source, Range<usize>, &'a Edit), String> {
        let wanted = String::from_iter(code_of(&edit.find).map(|(_, it)| it));
        let places = self.0.iter().flat_map(|source| source.find(&wanted).map(move |at| (source, at, edit)));
        let name = edit.function.as_deref();
        let mut places = Vec::from_iter(
            places.filter(|(source, bytes, _)| name.is_none() || source.function_at(bytes.start) == name),
        );
        let (scope, count) =
            (name.map_or("the core".to_owned(), |name| format!("`fn {name}`")), places.len());
        places.pop().filter(|_| count == 1).ok_or_else(|| {
            format!(
                "`{}` occurs {count} times in {scope}; update the edit so that it occurs once",
                edit.find.trim()
            )
        })
    }
}

impl Source {
    fn new(text: String, path: String) -> Source {
        let code = code_of(&text).map(|(_, it)| it).collect();
        let offsets = code_of(&text).flat_map(|(at, it)| at..at + it.len_utf8()).collect();
        Source { path, text, code, offsets }
    }

    /// The bytes of the text at each place where its code has this part.
    fn find(&self, part: &str) -> impl Iterator<Item = Range<usize>> {
        let places = self.code.match_indices(part).filter(|(_, part)| !part.is_empty());
        places.map(|(at, part)| self.offsets[at]..self.offsets[at + part.len() - 1] + 1)
    }

    /// The last function that begins on the line of this byte, or before it.
    fn function_at(&self, at: usize) -> Option<&str> {
        let end = self.text[at..].find('\n').map_or(self.text.len(), |length| at + length);
        self.text[..end].lines().rev().find_map(|line| {
            let (qualifiers, rest) = line.trim_start().split_once("fn ")?;
            let is_signature =
                qualifiers.is_empty() || qualifiers.starts_with("pub") || qualifiers == "const ";
            rest.split(['(', '<']).next().filter(|_| is_signature)
        })
    }
}

/// The characters that a match considers, with their offsets.
fn code_of(text: &str) -> impl Iterator<Item = (usize, char)> {
    let lines =
        text.split_inclusive('\n').scan(0, |at, line| Some((std::mem::replace(at, *at + line.len()), line)));
    let code = lines.filter(|(_, line)| !line.trim_start().starts_with("//"));
    let characters = code.flat_map(|(begin, line)| line.char_indices().map(move |(at, it)| (begin + at, it)));
    characters.filter(|(_, it)| !it.is_whitespace())
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOURCE: &str = "\
const LIMIT: u8 = 1;
impl Log {
    pub(crate) fn first(&self) -> u8 {
        // Half of µ.
        LIMIT / 2
    }
    fn last<T>(&self) -> u8 {
        let µ = self
            // The half.
            .first();
        LIMIT / 2
    }
}
";

    fn apply(edits: &[(Option<&str>, &str, &str)]) -> Result<String, String> {
        let edit = |&(function, find, replace): &(Option<&str>, &str, &str)| Edit {
            function: function.map(str::to_owned),
            find: find.to_owned(),
            replace: replace.to_owned(),
        };
        let sources = Sources(vec![Source::new(SOURCE.to_owned(), "log.rs".to_owned())]);
        Ok(sources.apply(&Vec::from_iter(edits.iter().map(edit)))?["log.rs"].clone())
    }

    #[test]
    fn a_match_ignores_white_space_and_comments_and_its_replacement_is_indented() {
        let edits = [(Some("last"), "let µ = self.first();", "{\n}\n"), (None, "u8 = 1", "u8 = 100")];
        let changed = apply(&edits).unwrap();
        assert!(
            changed.contains("u8 {\n        {\n        }\n        LIMIT") && changed.contains("= 100;"),
            "{changed}"
        );
    }

    #[test]
    fn a_text_must_occur_once_in_its_function() {
        let halve = |function| apply(&[(function, "LIMIT / 2", "7")]);
        assert_eq!(halve(Some("first")), Ok(SOURCE.replacen("LIMIT / 2", "7", 1)));
        assert!(halve(None).unwrap_err().contains("occurs 2 times in the core"));
        assert!(halve(Some("middle")).unwrap_err().contains("occurs 0 times in `fn middle`"));
        assert!(apply(&[(None, " ", "7")]).unwrap_err().contains("occurs 0 times"));
    }
}
