//! The simulated test of `docs/learn/tutorial.md`, before and after the fix. raft-net's tests compare the page's
//! listings with the files in `docs/tutorial/`.

mod either;

use std::path::Path;
use std::process::Command;
use std::{env, fs};

const PAGE: &str = include_str!("../../../docs/learn/tutorial.md");
/// The rule that the bug breaks.
const RULE: &str = "snapshot-restores-state";

/// The reader's test. As it stands, it checks the fixed hall.
mod simulated {
    use super::either as tickets;

    include!("../../../docs/tutorial/tickets/tests/simulated.rs");

    pub(super) fn run_first_hall(seed: u64) -> raft_sim::run::RunReport {
        let before = tickets::IS_FIRST.replace(true);
        let report = Check::plain(Hall::default(), command, query).run_one(seed);
        tickets::IS_FIRST.set(before);
        report
    }
}

/// `Check::run` shrinks a failure for 15 seconds, so the short form runs only the seed that fails.
#[test]
fn long_the_check_finds_the_bug_and_its_replay_passes_after_the_fix() {
    let shown = PAGE.split_once("**Output of `cargo test`**\n\n```text\n").unwrap().1;
    let failure = shown.lines().next().unwrap();
    let seed = failure.strip_prefix("the_hall_survives_faults fails with seed ").unwrap().parse().unwrap();
    let report = simulated::run_first_hall(seed);
    assert_eq!(report.failure.as_ref().expect("the seed of the page fails").oracle, RULE);
    assert!(shown.contains(RULE));
    let mut setup = Path::new(env!("CARGO_TARGET_TMPDIR")).join("tutorial.json");
    fs::write(&setup, report.plan().to_text()).unwrap();

    if env::var_os("RAFT_TESTS").is_some_and(|tests| tests == "full") {
        let (has_passed, said) = run_simulated(&[(either::FIRST, "1")]);
        assert!(!has_passed && said.contains(&format!("{failure}\n")) && said.contains(RULE), "{said}");
        let again = said.split_once("RAFT_SIM_REPLAY='").expect(&said).1;
        setup = again.split_once('\'').unwrap().0.into();
    }

    let replay = ("RAFT_SIM_REPLAY", setup.to_str().unwrap());
    let page = setup.with_extension("html");
    let _ = fs::remove_file(&page); // An earlier run may have left one.
    let (has_passed, said) = run_simulated(&[(either::FIRST, "1"), replay]);
    assert!(!has_passed && said.contains(RULE), "{said}");
    assert!(fs::read_to_string(page).unwrap().contains("</html>"));
    let (has_passed, said) = run_simulated(&[replay]);
    assert!(has_passed && said.contains("page:"), "{said}");
}

/// Runs the reader's test in a new process. Returns whether it passed, and its output.
fn run_simulated(variables: &[(&str, &str)]) -> (bool, String) {
    let output = Command::new(env::current_exe().expect("a test is a program"))
        .args(["--exact", "tutorial::simulated::the_hall_survives_faults", "--show-output"])
        .env_remove("RAFT_SIM_SEEDS")
        .env_remove("RAFT_SIM_START")
        .envs(variables.iter().copied())
        .output()
        .expect("the test program starts");
    (output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}
