//! What programs and scripts may rely on in `raft-kv`, as release 0.1.0 has it.
//!
//! Each `contract/*.txt` is a list of steps. A step gives facts: an exit code, a header, the type of a JSON
//! field, a flag. The indented lines below a step must be among its facts. So an addition to the program
//! passes, and a removal or a change fails. **Do not change such a line to make a test pass**: it stands for
//! somebody's script.
//!
//! With `RAFT_KV_RELEASE=PATH`, the `raft-kv` of a release is checked too. With that of `.ci/release`,
//! this proves that these files describe the last release.
//!
//! | step | facts |
//! |---|---|
//! | `run SHELL COMMAND` | `exit 0`, and those of its standard output |
//! | `start NAME SHELL COMMAND` | none: it runs in the background, and `$NAME` is its process id |
//! | `look NAME` | those of its standard output so far, and `exit 0` once it has ended |
//! | `help SUBCOMMAND` | its subcommands, arguments, flags, defaults and environment variables |
//! | `http NODE METHOD PATH [Header: value]... BODY` | `status 200`, `header etag: "3"`, those of the body |
//! | `line NODE TEXT` | `answer TEXT`, from the line protocol |
//! | `until STEP` | those of the step, which is repeated until the expected ones hold |
//!
//! A line that begins with `| ` continues the step, and a body `@FILE` is read from that file. Nodes are
//! numbered 1 to 4; `$http1`, `$raft1` and `$line1` are the ports of node 1. In an expected fact, `$_` stands
//! for any text, and a new `$name` for a number, which later steps can use.

mod facts;
mod pattern;
mod script;
mod stage;

use std::path::{Path, PathBuf};

use crate::support::cluster::PROGRAM;

/// Checks this build against one file, and the release too if it is named.
fn check(name: &str) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("kv/tests/contract").join(name);
    let steps = script::parse(&std::fs::read_to_string(&file).unwrap());
    assert!(steps.iter().any(|step| !step.expected.is_empty()), "{name} expects nothing");
    let release = std::env::var_os("RAFT_KV_RELEASE").map(PathBuf::from);
    for program in release.into_iter().chain([PathBuf::from(PROGRAM)]) {
        let mut stage = stage::Stage::new(&program);
        for step in &steps {
            if let Err(broken) = step.check(&mut stage) {
                panic!("{} breaks the contract at {}:{broken}", program.display(), file.display());
            }
        }
    }
}

#[test]
fn long_subcommands_and_flags_stay() {
    check("flags.txt");
}

#[test]
fn long_configuration_fields_stay() {
    check("configuration.txt");
}

#[test]
fn long_routes_for_keys_and_both_protocols_stay() {
    check("keys.txt");
}

#[test]
fn long_client_commands_stay() {
    check("clients.txt");
}

#[test]
fn long_routes_and_commands_for_members_stay() {
    check("members.txt");
}

#[test]
fn long_commands_for_data_directories_stay() {
    check("directories.txt");
}

#[test]
fn long_answers_to_disk_faults_stay() {
    check("disks.txt");
}

#[test]
fn long_answers_without_a_majority_stay() {
    check("majority.txt");
}
