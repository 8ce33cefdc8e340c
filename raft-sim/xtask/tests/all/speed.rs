//! The command `speed`, with one short plan. `.ci/full` runs all plans.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::program::{folder, xtask};

const PLAN: &str = "restart-of-a-follower.json";

#[test]
fn a_plan_is_compared_with_its_record_until_that_is_written_again() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../bugs/speed");
    let folder = folder("speed");
    let results = folder.join("results.json");
    fs::copy(source.join(PLAN), folder.join(PLAN)).unwrap();
    let all: Value = serde_json::from_slice(&fs::read(source.join("results.json")).unwrap()).unwrap();
    let mut record = json!({ PLAN: all[PLAN] });
    fs::write(&results, format!("\u{feff}{record}\r\n")).unwrap();
    xtask(&folder, &format!("speed results.json --plan {PLAN}"), 0, "as fast as recorded");
    xtask(&folder, "speed results.json --plan other.json", 2, "does not name the plan other.json");

    record[PLAN]["requests done"] = 9_000.into();
    fs::write(&results, record.to_string()).unwrap();
    assert!(xtask(&folder, "speed results.json", 5, "requests done").contains("9000"));
    xtask(&folder, "speed results.json --write", 0, "recorded");
    xtask(&folder, "speed results.json", 0, "as fast as recorded");

    for (text, words) in [("[]", "it must name plans"), ("{}", "names no plan")] {
        fs::write(&results, text).unwrap();
        xtask(&folder, "speed results.json", 2, words);
    }
}
