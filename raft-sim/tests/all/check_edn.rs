//! Histories as EDN: a run's history gets the same verdict in both formats, right or wrong.

use std::path::Path;

use raft_sim::check::kv::{Answer, KvHistory, KvModel, Operation};
use raft_sim::check::{
    History, HistoryFile, HistoryModel, Outcome, ProcessId, Report, export, export_edn, read_history,
};
use raft_sim::run::{RunOptions, run_seed};

/// Writes a history in both formats, and checks what is read back.
fn verdicts(name: &str, history: &KvHistory) -> (Report, Report) {
    let check = |extension: &str, text: String| {
        let name = format!("check-edn-{}-{name}.{extension}", std::process::id());
        let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        std::fs::write(&file, text).expect("the folder for tests can be written");
        let history = HistoryFile::read(&file, HistoryModel::Kv).expect("what was written can be read");
        std::fs::remove_file(&file).expect("the file can be removed");
        history.check()
    };
    (check("jsonl", export(history, &KvModel::new())), check("edn", export_edn(history)))
}

fn recorded(seed: u64) -> KvHistory {
    let report = run_seed(seed, &RunOptions::traced());
    read_history(&report.history.expect("the run was recorded")).expect("it is a history").0
}

/// The same history, but this get answers what another one has seen.
fn with_wrong_get(history: &KvHistory, place: usize, seen: &Answer) -> KvHistory {
    let mut wrong = History::new();
    let mut ids = Vec::new();
    for event in history.events() {
        let record = &history.records()[event.id.index()];
        if event.id.index() == ids.len() {
            ids.push(wrong.invoke(record.process, record.operation.clone(), record.call).expect("as before"));
            continue;
        }
        let id = ids[event.id.index()];
        let ended = match &record.outcome {
            Outcome::Ok { at, .. } if event.id.index() == place => wrong.ok(id, seen.clone(), *at),
            Outcome::Ok { answer, at } => wrong.ok(id, answer.clone(), *at),
            Outcome::Failed => wrong.fail(id),
            Outcome::Unknown | Outcome::Open => wrong.unknown(id),
        };
        ended.expect("as before");
    }
    wrong
}

#[test]
fn long_a_run_has_the_same_verdict_in_both_formats() {
    for seed in 1..crate::length::short_or_full(3, 9) {
        let history = recorded(seed);
        let (jsonl, edn) = verdicts(&seed.to_string(), &history);
        assert!(jsonl.verdict.is_linearizable() && edn.verdict.is_linearizable(), "seed {seed}: {edn}");
        assert_eq!(jsonl.stats.operations, edn.stats.operations);
    }
}

#[test]
fn a_wrong_answer_is_refused_in_both_formats() {
    // Few clients of a harsh run get an answer.
    let is_got = |answer: &Answer| matches!(answer, Answer::Got { .. });
    let has_gets = |history: &KvHistory| {
        history.records().iter().filter(|record| record.outcome.answer().is_some_and(is_got)).count() >= 40
    };
    let history = (2..20).map(recorded).find(has_gets).expect("some run answers reads");
    let gets = history.records().iter().enumerate().filter_map(|(place, record)| {
        let answer = record.outcome.answer().filter(|answer| matches!(answer, Answer::Got { .. }))?;
        Some((place, record.operation.key.clone(), answer.clone()))
    });
    let gets: Vec<_> = gets.collect();
    let mut refused = 0;
    for pair in gets.chunks(gets.len() / 20) {
        let (place, key, _) = &pair[0];
        let Some((_, _, seen)) = gets.iter().find(|(other, of, _)| other != place && of == key) else {
            continue;
        };
        let (jsonl, edn) = verdicts("wrong", &with_wrong_get(&history, *place, seen));
        assert_eq!(jsonl.verdict.is_linearizable(), edn.verdict.is_linearizable(), "{jsonl}\n{edn}");
        refused += usize::from(!edn.verdict.is_linearizable());
    }
    assert!(refused > 5, "only {refused} wrong answers were refused");
}

#[test]
fn an_increment_has_its_amount_and_then_its_sum() {
    let mut history = KvHistory::new();
    let (one, two) = (ProcessId(1), ProcessId(2));
    let ask = |history: &mut KvHistory, process, operation| {
        history.invoke_next(process, operation).expect("the process is free")
    };
    let first = ask(&mut history, one, Operation::increment("a", 2));
    history.ok_next(first, Answer::sum(2)).expect("it is open");
    let second = ask(&mut history, one, Operation::increment("a", 3));
    history.ok_next(second, Answer::sum(5)).expect("it is open");
    let lost = ask(&mut history, two, Operation::increment("a", 4));
    history.unknown(lost).expect("it is open");
    let deleted = ask(&mut history, one, Operation::delete("a"));
    history.ok_next(deleted, Answer::done()).expect("it is open");
    let expected = "\
{:type :invoke, :process 1, :f :increment, :value [\"a\" 2], :time 1000, :index 0}
{:type :ok, :process 1, :f :increment, :value [\"a\" 2], :time 2000, :index 1}
{:type :invoke, :process 1, :f :increment, :value [\"a\" 3], :time 3000, :index 2}
{:type :ok, :process 1, :f :increment, :value [\"a\" 5], :time 4000, :index 3}
{:type :invoke, :process 2, :f :increment, :value [\"a\" 4], :time 5000, :index 4}
{:type :info, :process 2, :f :increment, :value [\"a\" 4], :time 5000, :index 5}
{:type :invoke, :process 1, :f :write, :value [\"a\" nil], :time 6000, :index 6}
{:type :ok, :process 1, :f :write, :value [\"a\" nil], :time 7000, :index 7}
";
    assert_eq!(export_edn(&history), expected);
    let (jsonl, edn) = verdicts("increments", &history);
    assert!(jsonl.verdict.is_linearizable() && edn.verdict.is_linearizable(), "{edn}");
}

#[test]
fn the_verdicts_of_the_checker_have_the_exit_codes_of_their_kinds() {
    use raft_sim::FailureKind;
    use raft_sim::check::Verdict;

    let text = "0 :invoke :read nil\n0 :ok :read 1\n";
    let violation = HistoryFile::parse(text.into(), HistoryModel::Register).unwrap().check().verdict;
    assert_eq!(violation.exit_code(), FailureKind::Linearizability.exit_code());
    let unknown = Verdict::Unknown { spent: 0, partition: String::new() };
    assert_eq!(unknown.exit_code(), FailureKind::Undecided.exit_code());
}
