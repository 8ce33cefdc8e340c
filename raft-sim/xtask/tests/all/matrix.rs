//! What `matrix` does with its table before it builds anything. A command that gets as far as the build says "can't run no-such-cargo".

use std::fs;

use crate::program::{folder, xtask};

const TABLE: &str = "bug\tsimulator\trun\tschedule\trule\nB01\tsim\t4\twalk\tseal\nD09\tsim\t-\t-\tmissed\n";

#[test]
fn a_recording_resumes_with_the_bugs_that_have_no_row() {
    let folder = folder("resume");
    fs::write(folder.join("t.tsv"), TABLE).unwrap();
    xtask(&folder, "matrix B01 D09 --table t.tsv", 0, "sim: 1 of 2 caught; missed: D09");
    xtask(&folder, "matrix B01 B26 --table t.tsv", 2, "can't run no-such-cargo");
    assert_eq!(fs::read_to_string(folder.join("t.tsv")).unwrap(), TABLE);

    xtask(&folder, "matrix B01 --fresh --table t.tsv", 2, "can't run no-such-cargo");
    assert_eq!(
        fs::read_to_string(folder.join("t.tsv")).unwrap(),
        TABLE.replace("B01\tsim\t4\twalk\tseal\n", "")
    );
}

#[test]
fn the_summary_names_the_bugs_that_a_plan_caught() {
    let folder = folder("plans");
    fs::write(folder.join("t.tsv"), format!("{TABLE}B26\tsim\tregressions/a.json\twalk\tseal\n")).unwrap();
    xtask(&folder, "matrix B01 B26 --table t.tsv", 0, "sim: 2 of 2 caught; by a regression plan: B26\n");
}

#[test]
fn a_check_takes_only_the_bugs_that_were_caught() {
    let folder = folder("check");
    fs::write(folder.join("t.tsv"), TABLE).unwrap();
    xtask(&folder, "matrix --check B01 --table t.tsv", 2, "can't run no-such-cargo");
    xtask(&folder, "matrix --check B26 D09 groups --table t.tsv", 2, "nothing would be checked");
}

#[test]
fn a_row_without_a_record_fails_a_check_and_is_deleted_by_a_recording() {
    let folder = folder("orphan");
    fs::write(folder.join("t.tsv"), format!("{TABLE}M999\tgroups\t1\ttimed\tseal\n")).unwrap();
    xtask(&folder, "matrix --check groups --table t.tsv", 8, "FAILED M999 has a row but no record");
    xtask(&folder, "matrix groups --table t.tsv", 2, "M999 has no record any more");
    assert_eq!(fs::read_to_string(folder.join("t.tsv")).unwrap(), TABLE);
}

#[test]
fn a_damaged_table_is_refused_and_kept() {
    let folder = folder("damaged");
    let text = format!("{TABLE}=======\n");
    fs::write(folder.join("t.tsv"), &text).unwrap();
    xtask(&folder, "matrix --fresh --table t.tsv", 2, "t.tsv:4: this is not a row");
    assert_eq!(fs::read_to_string(folder.join("t.tsv")).unwrap(), text);
    xtask(&folder, "matrix --table .", 2, "must be a regular file");
}
