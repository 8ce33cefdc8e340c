//! The command line, as its users meet it: what it prints, what it writes, how it ends.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::program::{Ended, Folder, SIMULATOR, raft_sim, short_run};

fn history(name: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("check/tests/data/histories").join(name);
    path.to_str().expect("the path is text").to_owned()
}

/// A file of this test alone, with this content.
fn scratch(name: &str, content: &str) -> PathBuf {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("cli-{}-{name}", std::process::id()));
    fs::write(&path, content).expect("the folder for tests can be written");
    path
}

fn words(path: &Path) -> &str {
    path.to_str().expect("the path is text")
}

#[test]
fn replay_shows_what_happened_and_always_the_same() {
    let file = scratch("replay.jsonl", "");
    let folder = Folder::new("shown");
    let run = short_run(&folder);
    let plain = raft_sim(&["replay", &run]);
    let traced = raft_sim(&["replay", &run, "--text", "--jsonl", words(&file)]);
    assert_eq!((plain.code, traced.code), (Some(0), Some(0)));
    assert_eq!(plain.out.lines().filter(|line| line.starts_with("fingerprint ")).count(), 1);
    // The report is the same, after a time line.
    let time_line = traced.out.strip_suffix(&plain.out).expect("both end with the same report");
    assert!(time_line.lines().count() > 1_000 && time_line.contains(" sends n"), "{time_line:.400}");
    for dump in ["Some(", " { ", "None"] {
        assert!(!time_line.contains(dump), "a dump in place of a sentence: {dump}");
    }

    let json = fs::read_to_string(&file).expect("replay wrote the file");
    let (header, lines) = json.split_once('\n').expect("there is more than one line");
    let header: Value = serde_json::from_str(header).expect("the first line is JSON");
    assert_eq!((&header["format"], header["version"].as_u64()), (&"raft-sim-trace".into(), Some(2)));
    assert_eq!(lines.lines().count(), time_line.lines().count());
    let (mut event, mut time) = (0, 0);
    for line in lines.lines() {
        let object: Value = serde_json::from_str(line).expect("each line is JSON");
        let number = |key: &str| object[key].as_u64().unwrap_or_else(|| panic!("no {key} in {line}"));
        for key in ["kind", "what", "text"] {
            assert!(object[key].is_string(), "no {key} in {line}");
        }
        let what = format!("`{}`", object["what"].as_str().unwrap_or_default());
        assert!(include_str!("../../../docs/reference/traces.md").contains(&what), "{what} is not described");
        assert!(number("event") >= event && number("time") >= time, "went back: {line}");
        (event, time) = (number("event"), number("time"));
    }
    fs::remove_file(&file).expect("the file can be removed");
}

#[test]
fn replay_writes_what_check_and_shiviz_read() {
    let (history, log) = (scratch("history.jsonl", ""), scratch("shiviz.log", ""));
    let folder = Folder::new("written");
    let run = short_run(&folder);
    let ended = raft_sim(&["replay", &run, "--history", words(&history), "--shiviz", words(&log)]);
    assert_eq!(ended.code, Some(0), "{}", ended.err);
    let edn = scratch("history-of-2.edn", "");
    let ended = raft_sim(&["replay", &run, "--history", words(&edn)]);
    assert_eq!(ended.code, Some(0), "{}", ended.err);
    for file in [&history, &edn] {
        let checked = raft_sim(&["check", words(file), "--model", "kv"]);
        assert!(checked.code == Some(0) && checked.out.contains("\nlinearizable"), "{}", checked.out);
    }
    let edn_text = fs::read_to_string(&edn).expect("replay wrote the history");
    assert!(edn_text.starts_with("{:type :invoke, :process "), "{edn_text:.200}");

    // Each node counts its own events, one by one, and knows of nothing that has not happened.
    let log_text = fs::read_to_string(&log).expect("replay wrote the log");
    let lines: Vec<&str> = log_text.lines().skip(2).collect();
    let mut counts = std::collections::BTreeMap::new();
    for pair in lines.chunks(2) {
        let (node, clock) = pair[1].split_once(' ').expect("a node and its clock");
        let clock: std::collections::BTreeMap<String, u64> =
            serde_json::from_str(clock).expect("a clock is JSON");
        *counts.entry(node.to_owned()).or_insert(0) += 1;
        for (other, known) in &clock {
            let happened = counts.get(other).copied().unwrap_or(0);
            assert!(*known <= happened && (other != node || *known == happened), "{pair:?}");
        }
    }
    assert!(lines.len() > 1_000 && counts.len() > 1);
    for file in [history, edn, log] {
        fs::remove_file(file).expect("the file can be removed");
    }
}

#[test]
fn a_bundle_has_all_that_a_report_needs() {
    let own = Folder::new("bundle");
    let folder = own.0.join("bundle");
    let ended = raft_sim(&["replay", &short_run(&own), "--bundle", words(&folder)]);
    assert_eq!(ended.code, Some(0), "{}", ended.err);
    for name in ["README.txt", "page.html", "trace.jsonl", "history.jsonl"] {
        assert!(fs::metadata(folder.join(name)).is_ok_and(|file| file.len() > 100), "no {name}");
    }
    let again = raft_sim(&["replay", words(&folder.join("setup.json"))]);
    assert_eq!(again.line("fingerprint"), ended.line("fingerprint"), "the setup is the same run");
}

#[test]
fn diff_shows_where_two_runs_part() {
    let folder = Folder::new("diff");
    let run = short_run(&folder);
    let same = raft_sim(&["diff", &run, &run]);
    assert_eq!((same.code, same.out.trim()), (Some(0), "the runs are the same, event by event"));
    let mut plan: Value = serde_json::from_str(&folder.read("short.json")).expect("a plan is JSON");
    let steps = plan["walks"][0]["steps"].as_array_mut().expect("the steps are a list");
    steps.retain(|step| step["what"] != "Kill");
    let file = scratch("diff.json", &plan.to_string());
    let other = raft_sim(&["diff", &run, words(&file)]);
    assert_eq!(other.code, Some(1), "{}{}", other.out, other.err);
    assert!(other.out.contains(&format!("\n{run}:\n")) && other.out.contains(words(&file)), "{}", other.out);
    fs::remove_file(&file).expect("the file can be removed");
}

#[test]
fn a_plan_is_printed_edited_and_run_again() {
    let printed = raft_sim(&["setup", "2"]);
    assert_eq!(printed.code, Some(0), "{}", printed.err);
    let file = scratch("setup.json", &printed.out);
    let of_the_seed = raft_sim(&["replay", "2"]);
    let unchanged = raft_sim(&["replay", words(&file)]);
    assert_eq!((unchanged.code, unchanged.line("fingerprint")), (Some(0), of_the_seed.line("fingerprint")));

    let mut edited: Value = serde_json::from_str(&printed.out).expect("what was printed is JSON");
    edited["walks"][0]["steps"].as_array_mut().expect("the steps are a list").truncate(9);
    fs::write(&file, edited.to_string()).expect("the file can be written");
    let changed = raft_sim(&["replay", words(&file)]);
    assert_eq!(changed.code, Some(0), "{}", changed.err);
    changed.assert_says(&["a timed walk of 9 steps"]);
    assert_ne!(changed.line("fingerprint"), of_the_seed.line("fingerprint"));
    fs::remove_file(&file).expect("the file can be removed");
}

#[test]
fn a_plan_that_cant_be_is_refused_with_its_place() {
    let good = raft_sim(&["setup", "2"]).out;
    let with = |change: &dyn Fn(&mut Value)| {
        let mut setup: Value = serde_json::from_str(&good).expect("what was printed is JSON");
        change(&mut setup);
        setup.to_string()
    };
    let second_line = good.replacen("\n", "\n  \"sed\": 1,\n", 1);
    let cases = [
        (String::new(), ":1:0: this is not a plan"),
        ("{\"v\": 1}".to_owned(), "missing field `seed`"),
        (second_line, ":2:7: this is not a plan: unknown field `sed`"),
        (good[..good.len() / 2].to_owned(), "EOF"),
        (with(&|plan| plan["walks"][0]["voters"] = 0.into()), "walk 0 must have 1 to 7 voters"),
        (with(&|plan| plan["walks"][0]["voters"] = 300.into()), "expected u8"),
        (with(&|plan| plan["clients"] = 0.into()), "`clients` must be from 1"),
        (with(&|plan| plan["scale"] = 0.into()), "`scale` must be from 1"),
        (with(&|plan| plan["walks"] = Value::Array(Vec::new())), "`walks` must not be empty"),
        (with(&|plan| plan["walks"][0]["timing"]["latency_us"] = u64::MAX.into()), "`latency_us` from 0 to"),
        (with(&|plan| plan["walks"][1]["steps"][0]["what"] = "Dance".into()), "unknown variant `Dance`"),
    ];
    let file = scratch("impossible.json", "");
    for (content, words_of_it) in cases {
        fs::write(&file, content).expect("the file can be written");
        let ended = raft_sim(&["replay", words(&file)]);
        ended.assert_refused(&[words(&file), words_of_it]);
        assert!(ended.out.is_empty(), "it ran: {}", ended.out);
    }
    fs::remove_file(&file).expect("the file can be removed");
}

#[test]
fn a_run_tells_of_every_seed_in_json_and_of_all_in_words() {
    let file = scratch("run.jsonl", "");
    let junit = scratch("run.xml", "");
    let ended = raft_sim(&["run", "--seeds", "3..5", "--json", words(&file), "--junit", words(&junit)]);
    assert_eq!(ended.code, Some(0), "{}", ended.err);
    assert!(ended.out.contains("no violation in 2 seeds"), "{}", ended.out);
    let cases = fs::read_to_string(&junit).expect("run wrote the file");
    assert!(cases.contains("name=\"seed 4\"/>") && cases.trim_end().ends_with("</testsuites>"), "{cases}");
    fs::remove_file(&junit).expect("the file can be removed");
    let json = fs::read_to_string(&file).expect("run wrote the file");
    let reports = json.lines().map(|line| serde_json::from_str(line).expect("each line is JSON"));
    let reports: Vec<Value> = reports.collect();
    assert_eq!(reports.iter().map(|report| report["seed"].as_u64()).collect::<Vec<_>>(), [Some(3), Some(4)]);
    for report in &reports {
        assert!(report["failure"].is_null() && report["counts"]["elections won"].as_u64() > Some(0));
        let replayed = raft_sim(&["replay", &report["seed"].to_string()]);
        let line = format!(
            "fingerprint {}, configuration {}",
            report["fingerprint"].as_str().expect("a fingerprint is text"),
            report["configuration"].as_str().expect("a configuration is text")
        );
        assert!(replayed.out.contains(&line), "replay shows another run: {}", replayed.out);
    }
    fs::remove_file(&file).expect("the file can be removed");
}

#[test]
fn check_tells_a_good_history_from_a_bad_one() {
    for (file, model, code, verdict) in [
        ("kv/c01-ok.txt", "kv", 0, "\nlinearizable"),
        ("kv/c01-ok.txt", "kv-nopart", 0, "\nlinearizable"),
        ("kv/c01-bad.txt", "kv", 4, "\nNOT linearizable"),
        ("synthetic/a-c10-k10-10k-ok.txt.gz", "kv", 0, "\nlinearizable"),
        ("jepsen/etcd_002.log", "etcd", 0, "\nlinearizable"),
        ("jepsen/etcd_000.log", "etcd", 4, "\nNOT linearizable"),
    ] {
        let ended = raft_sim(&["check", &history(file), "--model", model]);
        assert_eq!(ended.code, Some(code), "{file}: {}{}", ended.out, ended.err);
        assert!(ended.out.contains(verdict) && ended.out.contains(" operations: "), "{file}: {}", ended.out);
    }
}

#[test]
fn check_reads_the_history_of_jepsen() {
    // One register: a write of 1, and a read that sees it, or 2, which nobody wrote. The nemesis is no client.
    let one_a_line = |seen: &str| {
        format!(
            "{{:type :info, :f :start, :process :nemesis, :time 5, :value nil, :index 0}}\n\
             {{:type :invoke, :f :write, :value 1, :process 0, :time 7, :index 1}}\n\
             {{:type :ok, :f :write, :value 1, :process 0, :time 9, :index 2}}\n\
             {{:type :invoke, :f :read, :value nil, :process 1, :time 11, :index 3}}\n\
             {{:type :ok, :f :read, :value {seen}, :process 1, :time 12, :index 4}}\n"
        )
    };
    // Two registers in one vector, with tags: each has a value of its own.
    let by_key = |seen: &str| {
        let events = [
            ":type :invoke, :f :write, :value [x 1], :process 0",
            ":type :ok, :f :write, :value [x 1], :process 0",
            ":type :invoke, :f :cas, :value [y [nil 2]], :process 0",
            ":type :ok, :f :cas, :value [y [nil 2]], :process 0",
            ":type :invoke, :f :read, :value [x nil], :process 3",
            &format!(":type :ok, :f :read, :value [x {seen}], :process 3"),
        ];
        let events: Vec<String> =
            events.iter().map(|event| format!("#jepsen.history.Op{{{event}}}")).collect();
        format!("[{}]", events.join("\n "))
    };
    let file = scratch("history.edn", "");
    let cases = [(one_a_line("1"), 0), (one_a_line("2"), 4), (by_key("1"), 0), (by_key("2"), 4)];
    for (text, code) in cases {
        fs::write(&file, &text).expect("the file can be written");
        let ended = raft_sim(&["check", words(&file), "--model", "etcd"]);
        assert_eq!(ended.code, Some(code), "{text}{}{}", ended.out, ended.err);
    }
    for (text, problem) in [
        ("{:type :ok, :f", ":1: "),
        ("\n[{:f :read}]", ":2: "),
        ("{:process 1 :type :invoke :f :add}", ":add"),
    ] {
        fs::write(&file, text).expect("the file can be written");
        raft_sim(&["check", words(&file), "--model", "etcd"]).assert_refused(&[words(&file), problem]);
    }
    fs::remove_file(&file).expect("the file can be removed");
}

#[test]
fn check_does_not_pass_in_vain() {
    let unanswered = "{:process 0, :type :invoke, :f :get, :key \"0\", :value nil}";
    for (text, model) in [("", "kv"), ("", "etcd"), ("some other log\n", "etcd"), (unanswered, "kv")] {
        let file = scratch("vain.txt", text);
        raft_sim(&["check", words(&file), "--model", model])
            .assert_refused(&[words(&file), "nothing to check"]);
        fs::remove_file(&file).expect("the file can be removed");
    }
}

#[test]
fn check_says_where_a_file_is_malformed() {
    let good = fs::read_to_string(history("kv/c01-ok.txt")).expect("the history can be read");
    let malformed = scratch("malformed.txt", &format!("{good}{{:process 0, :type :sideways}}\n"));
    let line = format!(":{}: ", good.lines().count() + 1);
    raft_sim(&["check", words(&malformed), "--model", "kv"]).assert_refused(&[words(&malformed), &line]);
    let unzipped = scratch("not-compressed.txt.gz", "plain text");
    raft_sim(&["check", words(&unzipped), "--model", "kv"]).assert_refused(&["can't be read"]);
    let ours = scratch("malformed.jsonl", "{}\n");
    raft_sim(&["check", words(&ours), "--model", "kv"]).assert_refused(&[":1: "]);
    for path in [malformed, unzipped, ours] {
        fs::remove_file(path).expect("the file can be removed");
    }
}

#[test]
fn check_keeps_its_input_and_refuses_what_is_too_large_under_a_cap_on_memory() {
    let folder = Folder::new("limits");
    let text = "0 :invoke :read nil\n0 :ok :read nil\n";
    let file = folder.write("{{data}}.txt", text);
    raft_sim(&["check", &file, "--model", "etcd", "--html", &file]).assert_refused(&["named twice"]);
    raft_sim(&["check", &file, "--model", "etcd", "--html", &folder.path("page.html")]).exits(0);
    assert!(fs::read_to_string(folder.path("page.html")).expect("it is written").contains("data}}.txt"));

    let sparse = |name: &str, bytes: u64| {
        fs::File::create(folder.path(name)).and_then(|file| file.set_len(bytes)).expect("it takes no room");
        folder.path(name)
    };
    let cases = [
        (sparse("huge", 5 << 30), "more than 4 GiB"),
        (sparse("large", 3 << 30), "no memory"),
        (folder.write("deep", "{".repeat(1 << 20)), "inside of each other"),
        (folder.write("wide", format!("{{:value [{}]}}", "1 ".repeat(20 << 20))), "values in one event"),
    ];
    for (file, problem) in cases.iter().filter(|_| cfg!(target_os = "linux")) {
        let script = "ulimit -v 500000; exec \"$0\" check \"$1\" --model etcd";
        Ended::of(Command::new("sh").args(["-c", script, SIMULATOR, file])).assert_refused(&[problem]);
    }
}

#[test]
fn check_says_that_a_file_is_missing() {
    let ended = raft_sim(&["check", "no/such/history.txt", "--model", "kv"]);
    ended.assert_refused(&["no/such/history.txt", "can't be read", "check the path"]);
}

#[test]
fn wrong_words_are_refused_with_what_to_do() {
    let good = history("kv/c01-ok.txt");
    let wrong: [(&[&str], &[&str]); 20] = [
        (&["run", "--seeds", "5..5"], &["holds no seed", "above the start"]),
        (&["run", "--seeds", "x"], &["a range like 0..1000"]),
        (&["run", "--seeds", "0..y"], &["`y` is not a number", "0..1000"]),
        (&["run", "--for", "10"], &["needs a unit", "10m"]),
        (&["run", "--for", "soon"], &["not a duration like 90s"]),
        (&["run", "--jobs", "0"], &["1..=1024"]),
        (&["run", "--sedes", "0..3"], &["--sedes", "--seeds"]),
        (&["run", "--shard", "3"], &["`3` is not a shard like 0/8"]),
        (&["run", "--shard", "8/8"], &["shards count from 0", "7/8"]),
        (&["run", "--shard", "0/0"], &["at least one shard"]),
        (&["run", "--shard", "0/8", "--seeds", "0..7"], &["7 seeds are too few for 8 shards"]),
        (&["run", "--shard", "0/8", "--for", "10m"], &["--shard", "--for"]),
        (&["merge"], &["<FILES>", "Usage"]),
        (&["replay"], &["<SEED|FILE>", "Usage"]),
        (&["replay", "-1"], &["-1"]),
        (&["replay", "no/such.json"], &["can't read no/such.json", "give a seed", "cargo sim setup SEED"]),
        (&["setup", "seven"], &["can't read seven", "give a seed"]),
        (&["check", &good], &["--model", "Usage"]),
        (&["check", &good, "--model", "queue"], &["queue", "kv", "kv-nopart", "etcd"]),
        (&["atack"], &["atack", "--help"]),
    ];
    for (arguments, words) in wrong {
        raft_sim(arguments).assert_refused(words);
    }
}

/// A hunt of hours must not end with "no such folder".
#[test]
fn a_file_that_cant_be_written_is_refused_before_the_run() {
    let nowhere = "/nonexistent/folder/x.jsonl";
    let words = [nowhere, "a folder that exists"];
    // If the seeds ran first, this test would not end today.
    raft_sim(&["run", "--seeds", "0..10000000", "--json", nowhere]).assert_refused(&words);
    let replay = raft_sim(&["replay", "2", "--text", "--jsonl", nowhere]);
    replay.assert_refused(&words);
    assert!(replay.out.is_empty(), "it ran first");
}

#[test]
fn help_names_the_commands_and_the_exit_codes() {
    let ended = raft_sim(&["--help"]);
    assert_eq!(ended.code, Some(0));
    let words = [
        "run",
        "merge",
        "replay",
        "diff",
        "setup",
        "check",
        "Exit codes",
        "0 ok",
        "4 linearizability",
        "9 undecided",
    ];
    let flat = ended.out.split_whitespace().collect::<Vec<_>>().join(" ");
    for word in words {
        assert!(flat.contains(word), "no `{word}` in: {flat}");
    }
}
