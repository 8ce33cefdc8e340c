//! The command line.

use super::*;

/// Runs `cargo outside`. Returns its exit code, its standard output and its error output.
fn outside(arguments: &[&str]) -> (Option<i32>, String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_raft-sim-outside"));
    let output =
        command.current_dir(env!("CARGO_MANIFEST_DIR")).args(arguments).output().expect("the program runs");
    (
        output.status.code(),
        String::from_utf8(output.stdout).expect("it prints text"),
        String::from_utf8(output.stderr).expect("it prints text"),
    )
}

#[test]
fn the_program_prints_a_shrunk_plan_that_fails_alike_and_has_a_page() {
    let [plan, page] =
        ["json", "html"].map(|it| format!("{}/outside-shrunk.{it}", env!("CARGO_TARGET_TMPDIR")));
    let (code, small, said) = outside(&["shrink", "../bugs/defects/outside/slow-leader.json", "--for", "2s"]);
    assert!(code == Some(0) && said.contains("now: ") && said.contains("[liveness] availability"), "{said}");
    std::fs::write(&plan, small).unwrap();
    let (code, said, _) = outside(&["replay", &plan, "--html", &page]);
    assert!(code == Some(5) && said.contains(" has the known defect slow-leader at "), "{said}");
    assert!(said.lines().last().is_some_and(|line| line.starts_with("fingerprint ")), "{said}");
    assert!(std::fs::read_to_string(page).unwrap().contains("</html>"));
}

#[test]
fn the_program_tells_a_failure_and_refuses_wrong_input() {
    for (arguments, code, told) in [
        (&["replay", "../bugs/defects/outside/slow-leader.json"][..], 5, "must serve: n1 n2 n3"),
        (
            &["replay", "../bugs/regressions/outside/leader-with-a-hung-store.json", "--messages", "0..900"],
            0,
            "a heartbeat (term 1",
        ),
        (&["replay", "Cargo.toml"], 2, "line 1"),
        (&["replay", "gone.json"], 2, "give a seed, or the file"),
        (&["run", "--seeds", "3..3"], 2, "holds no seed"),
        (&["shrink", "../bugs/regressions/outside/leader-with-a-hung-store.json"], 2, "nothing to shrink"),
        (&["replay", "0", "--messages", "9..9"], 2, "give a range"),
        (&["setup", "7"], 0, "\"seed\": 7"),
    ] {
        let (found, out, err) = outside(arguments);
        let text = out + &err;
        assert!(found == Some(code) && text.contains(told), "{arguments:?}: {found:?} {text}");
    }
    let many = plain().to_json().replace("\"voters\": 3", "\"voters\": 99");
    assert_eq!(Plan::from_json(&many), Err("voters is 99; give a number from 1 to 7".to_owned()));
}
