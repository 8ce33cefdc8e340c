//! The command `speed`, with one short plan. `.ci/full` runs all plans.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

const PLAN: &str = "restart-of-a-follower.json";

fn speed(results: &Path, flags: &[&str]) -> (Option<i32>, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_raft-sim")).arg("speed").arg(results).args(flags).output();
    let output = output.expect("the simulator is built");
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

#[test]
fn a_plan_is_compared_with_its_record_until_that_is_written_again() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("bugs/speed");
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("speed");
    let results = folder.join("results.json");
    fs::create_dir_all(&folder).unwrap();
    fs::copy(source.join(PLAN), folder.join(PLAN)).unwrap();
    let all: Value = serde_json::from_slice(&fs::read(source.join("results.json")).unwrap()).unwrap();
    let mut record = json!({ PLAN: all[PLAN] });
    fs::write(&results, format!("\u{feff}{record}\r\n")).unwrap();
    assert_eq!(speed(&results, &[]).0, Some(0));

    record[PLAN]["operations answered"] = 9_000.into();
    fs::write(&results, record.to_string()).unwrap();
    let (code, said) = speed(&results, &[]);
    assert!(code == Some(5) && said.contains("operations answered") && said.contains("9000"), "{said}");
    assert_eq!([speed(&results, &["--write"]).0, speed(&results, &[]).0], [Some(0); 2]);

    fs::write(&results, "[]").unwrap();
    let (code, said) = speed(&results, &[]);
    assert!(code == Some(2) && said.contains("it must name plans"), "{said}");
}
