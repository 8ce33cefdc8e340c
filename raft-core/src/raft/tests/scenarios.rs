//! Scenarios in plain text: each file of `raft-core/scenarios/` is a test. The README.md there explains how to write one.

extern crate std;

mod commands;
mod links;
mod stage;
mod words;

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use std::path::Path;
use std::{env, fs};

use stage::Stage;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios");

#[test]
fn every_scenario_goes_as_written() {
    let mut paths: Vec<_> = fs::read_dir(FOLDER)
        .expect("the folder is part of the crate")
        .map(|file| file.expect("it can be listed").path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "txt"))
        .collect();
    paths.sort();
    assert!(!paths.is_empty(), "{FOLDER} has no scenarios");
    let is_update = env::var_os("UPDATE_SCENARIOS").is_some();
    let failures: Vec<String> = paths.iter().filter_map(|path| check(path, is_update).err()).collect();
    assert!(failures.is_empty(), "{} of {} fail\n\n{}", failures.len(), paths.len(), failures.join("\n"));
}

/// Plays one file, and compares what it says with what is expected; or writes what it says into the file.
fn check(path: &Path, is_update: bool) -> Result<(), String> {
    let text = fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))?;
    let name = path.file_name().expect("it is a file").to_string_lossy().to_string();
    let played = play(&text).map_err(|(line, why)| format!("{name}:{line}: {why}\n"))?;
    if is_update {
        return fs::write(path, played.text).map_err(|error| format!("{}: {error}", path.display()));
    }
    played.difference.map_or(Ok(()), |(line, difference)| Err(format!("{name}:{line}:\n{difference}")))
}

struct Played {
    /// The file, with what the commands said in place of what was expected.
    text: String,
    /// The first block that said something else, and its line.
    difference: Option<(usize, String)>,
}

/// Plays the blocks of a scenario. Blank lines separate them.
///
/// # Errors
/// The line that can't be played, and why.
fn play(text: &str) -> Result<Played, (usize, String)> {
    if !text.starts_with("# ") {
        return Err((1, "a scenario begins with a comment that says what should happen".to_string()));
    }
    let mut stage = Stage::new();
    let mut played = Played { text: String::new(), difference: None };
    let lines: Vec<(usize, &str)> = (1..).zip(text.lines().map(str::trim_end)).collect();
    for block in lines.split(|(_, line)| line.is_empty()).filter(|block| !block.is_empty()) {
        let end = block.iter().position(|(_, line)| *line == "----").unwrap_or(block.len());
        let (commands, expected) = block.split_at(end);
        for (number, line) in commands.iter().filter(|(_, line)| !line.starts_with('#')) {
            stage.perform(line).map_err(|why| (*number, why))?;
        }
        let said = stage.take_text();
        let expected = join(expected.iter().skip(1));
        if said != expected && played.difference.is_none() {
            let difference = format!("expected:\n{expected}but it says:\n{said}");
            played.difference = Some((block[0].0, difference));
        }
        if !played.text.is_empty() {
            played.text.push('\n');
        }
        played.text += &join(commands.iter());
        if !said.is_empty() {
            played.text += &format!("----\n{said}");
        }
    }
    Ok(played)
}

fn join<'a>(lines: impl Iterator<Item = &'a (usize, &'a str)>) -> String {
    lines.map(|(_, line)| format!("{line}\n")).collect()
}

#[test]
fn the_manual_lists_every_command() {
    let manual = include_str!("scenarios/commands.rs");
    for usage in commands::USAGE {
        assert!(manual.contains(&format!("`{usage}`")), "the module comment does not explain `{usage}`");
    }
}

/// A mistake is reported with its line, and with the right form of the command.
#[test]
fn mistakes_are_reported_with_their_line() {
    for (mistake, why) in [
        ("dance 1", "there is no command `dance`: see scenarios/commands.rs"),
        ("elect", "write `elect NODE`"),
        ("elect 7", "there is no server 7, or it is down"),
        ("elect one", "`one` is not a number"),
        ("cut 1+2", "`1+2` is no link: write 1-2, 1->2, 1->2,3 or 1->all"),
        ("drop Apend 1->2", "there is no message `Apend`"),
        ("run 10 s", "write `run MILLISECONDS ms` or `run MILLISECONDS ms on NODES`"),
    ] {
        let result = play(&format!("# A mistake.\n\ncluster 3\n{mistake}\n"));
        assert_eq!(result.err(), Some((4, why.to_string())));
    }
    assert!(play("cluster 3\n").is_err(), "it does not say what should happen");
}
