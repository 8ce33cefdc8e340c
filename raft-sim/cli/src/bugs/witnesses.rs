//! The seeds that have caught each bug, in a file: a line has the name of a bug and its seeds. As long as they catch it, it needs no hunt.

use std::collections::BTreeMap;
use std::path::Path;

use crate::output::Output;

type Seeds = BTreeMap<String, Vec<u64>>;

pub(super) struct Witnesses {
    seeds: Seeds,
    output: Output,
}

impl Witnesses {
    /// A file that does not exist has no seeds.
    pub(super) fn at(path: &Path) -> Result<Witnesses, String> {
        let output = Output::for_updates(path)?;
        let seeds = parse(&output.read()?).map_err(|error| format!("{}: {error}", path.display()))?;
        Ok(Witnesses { seeds, output })
    }

    pub(super) fn of(&self, bug: &str) -> &[u64] {
        self.seeds.get(bug).map_or(&[], Vec::as_slice)
    }

    pub(super) fn put(&mut self, bug: &str, seeds: Vec<u64>) -> Result<(), String> {
        self.seeds.insert(bug.to_owned(), seeds);
        self.output.write(&print(&self.seeds))
    }
}

fn parse(text: &str) -> Result<Seeds, String> {
    let mut all = Seeds::new();
    for (number, line) in (1..).zip(text.trim_start_matches('\u{feff}').lines()) {
        let mut words = line.split_whitespace();
        let Some(bug) = words.next() else { continue };
        let seeds = words.map(str::parse).collect::<Result<_, _>>();
        let wrong =
            |_| format!("line {number} is not a bug with its seeds, as in `B01 4 1000002`; remove that line");
        all.insert(bug.to_owned(), seeds.map_err(wrong)?);
    }
    Ok(all)
}

fn print(all: &Seeds) -> String {
    let line = |(bug, seeds): (&String, &Vec<u64>)| {
        seeds.iter().fold(bug.clone(), |line, seed| format!("{line} {seed}")) + "\n"
    };
    all.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_of_any_editor_reads_like_a_clean_one() {
        let seeds = parse("\u{feff}B02\t7  1000001 \r\n\r\nB01").unwrap();
        assert_eq!(print(&seeds), "B01\nB02 7 1000001\n");
    }

    #[test]
    fn other_text_is_refused_with_its_line() {
        assert!(parse("B01 4\n<<<<<<< HEAD\n").unwrap_err().starts_with("line 2 is not a bug"));
    }
}
