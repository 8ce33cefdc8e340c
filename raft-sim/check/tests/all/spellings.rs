//! The checker never passes what it did not understand: each spelling of a history has its verdict, and the rest is refused.

use std::io::Write as _;
use std::path::Path;

use flate2::Compression;
use flate2::write::GzEncoder;
use proptest::prelude::*;
use raft_check::kv::{Answer, KvHistory, KvModel, Operation};
use raft_check::{Budget, HistoryFile, HistoryModel, ProcessId, check, export, export_edn};

/// Values that a careless reader would take for each other, each in some spellings.
const VALUES: [&[&str]; 8] = [
    &["nil"],
    &["1", "+1", "1N"],
    &["\"1\"", "\"\\u0031\""],
    &["\"a\\nb\"", "\"a\\u000ab\""],
    &["\"anb\""],
    &[":anb"],
    &["anb"],
    &["#{1 2}", "#{2,1}"],
];

/// An event: the process, the type, the verb, and the numbers of one or two values.
type Event = (u64, &'static str, &'static str, Vec<usize>);

/// Three clients on one register. A step begins or ends the operation of one; most reads are right.
fn history_of(steps: &[(usize, u8, usize, usize)]) -> (KvHistory, Vec<Event>) {
    let (mut history, mut events, mut held) = (KvHistory::new(), Vec::new(), 0);
    let (mut open, mut names) = ([None, None, None], [0, 1, 2]);
    let text = |value: usize| (value > 0).then(|| format!("value {value}"));
    for (client, kind, first, second) in steps.iter().copied() {
        let name = names[client];
        let Some((id, verb, mut values)) = open[client].take() else {
            let (verb, values, operation) = match kind % 3 {
                0 => (":read", vec![0], Operation::get("k")),
                1 => (":write", vec![second], Operation::put("k", text(second).expect("nil is not written"))),
                _ => (
                    ":cas",
                    vec![first, second],
                    Operation::compare_and_set(
                        "k",
                        text(first).map(Into::into),
                        text(second).expect("nil is not written"),
                    ),
                ),
            };
            open[client] = Some((
                history.invoke_next(ProcessId(name), operation).expect("the client is idle"),
                verb,
                values.clone(),
            ));
            events.push((name, ":invoke", verb, values));
            continue;
        };
        let (end, recorded) = match (kind, verb) {
            (0, _) => {
                names[client] += 3;
                (":info", history.unknown(id))
            }
            (_, ":cas") if values[0] != held => (":fail", history.fail(id)),
            (_, ":read") => {
                values = vec![if kind < 3 { first } else { held }];
                (":ok", history.ok_next(id, Answer::got(text(values[0]).as_deref())))
            }
            _ => {
                held = values[values.len() - 1];
                (":ok", history.ok_next(id, Answer::done()))
            }
        };
        recorded.expect("the operation is open");
        events.push((name, end, verb, values));
    }
    (history, events)
}

/// The history in each syntax. `salt` picks the spellings of the values.
fn spellings(events: &[Event], salt: usize) -> Vec<String> {
    let each = |line: &dyn Fn(u64, &str, &str, String) -> String| {
        let lines = events.iter().enumerate().map(|(place, (process, kind, verb, values))| {
            let words: Vec<&str> =
                values.iter().map(|value| VALUES[*value][(salt + place) % VALUES[*value].len()]).collect();
            line(
                *process,
                kind,
                verb,
                if words.len() == 1 { words[0].to_owned() } else { format!("[{}]", words.join(" ")) },
            )
        });
        lines.collect::<Vec<_>>().join("\n")
    };
    let plain = each(&|p, t, f, v| format!("{{:process {p}, :type {t}, :f {f}, :value {v}}}"));
    vec![
        format!("; a comment\n[{plain}]"),
        format!("({plain})\n#_{{:process 9 :type :invoke :f :write :value 1}}"),
        each(&|p, t, f, v| {
            format!(
                "#jepsen.history.Op{{:value\n[:key {v}] :f {f} :error #object[E 0x1f \\] ##Inf] :type {t} :process {p}}}"
            )
        }),
        each(&|p, t, f, v| {
            format!(
                "{{:process \"c{p}\" :type {t} :f {f} :key 7 :value {v} :version \"3.5\"}} {{:process :nemesis :type :info :f :kill}}"
            )
        }),
        each(&|p, t, f, v| {
            format!("{p}\t{t}\t{f}\t{v}\n:nemesis\t:info\t:start\t[:isolated {{\"n1\" #object[")
        }),
        each(&|p, t, f, v| {
            format!(
                "2026-01-01 10:00:00,000{{GMT}}\tINFO\t[jepsen worker 1] jepsen.print: {p}\t{t}\t{f}\t{v}\tsome error\nother words"
            )
        }),
        each(&|p, t, f, v| {
            format!("INFO  jepsen.util - {p}  {t}  {f}  {v}{}", if t == ":fail" { " :conflict" } else { "" })
        }),
        plain,
    ]
}

/// The text as people save it, and pack it.
fn saved(text: &str, how: usize) -> Vec<u8> {
    let packed = |part: &[u8]| {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(part).and_then(|()| encoder.finish()).expect("memory takes all")
    };
    match how % 5 {
        0 => text.into(),
        1 => format!("\u{feff}\r\n{}\r\n", text.replace('\n', "\r\n\r\n")).into(),
        2 => format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        3 => format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_be_bytes).collect(),
        _ => text.as_bytes().chunks(100).flat_map(packed).collect(),
    }
}

#[test]
fn every_spelling_of_a_history_has_the_same_verdict() {
    let steps = prop::collection::vec((0..3usize, 0..9u8, 0..VALUES.len(), 1..VALUES.len()), 2..30);
    let verdicts = std::cell::Cell::new([0, 0]);
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR"));
    proptest!(|(steps in steps, salt in 0..60usize)| {
        let (history, events) = history_of(&steps);
        let expected = check(KvModel::new(), &history, Budget::default());
        let mut counts = verdicts.get();
        counts[usize::from(expected.verdict.is_linearizable())] += 1;
        verdicts.set(counts);
        let own = [export(&history, &KvModel::new()), export_edn(&history)];
        for (place, text) in spellings(&events, salt).iter().chain(&own).enumerate() {
            let extension = ["edn", "EDN", "txt", "jsonl"][(salt + place) % 4];
            let file = folder.join(format!("spelling-{}.{extension}", std::process::id()));
            std::fs::write(&file, saved(text, salt + place))?;
            let report = HistoryFile::read(&file, HistoryModel::Register)?.check();
            std::fs::remove_file(file)?;
            prop_assert_eq!(report.verdict.exit_code(), expected.verdict.exit_code(), "{}", text);
            prop_assert_eq!((report.stats.ok, report.stats.pending), (expected.stats.ok, expected.stats.pending));
        }
    });
    assert!(verdicts.get().iter().all(|count| *count > 30), "{verdicts:?}");
}

/// The exit code of a verdict, or the error. A `;` ends a line.
fn judged(model: &str, lines: &str) -> Result<u8, String> {
    let history = HistoryFile::parse(lines.replace("; ", "\n").into(), model.parse()?);
    Ok(history.map_err(|error| error.to_string())?.check().verdict.exit_code())
}

#[test]
fn completions_and_models_are_those_of_knossos() {
    let lock = "0 :invoke :acquire nil; 0 :ok :acquire nil; 1 :invoke :acquire nil";
    let writes =
        "0 :invoke :txn [[:write :x 1] [:write :y 1]]; 1 :invoke :txn [[:read :x nil] [:read :y nil]]";
    let keyed = "0 :invoke :txn [1 [[:w :x 5]]]; 0 :ok :txn [1 [[:w :x 5]]]";
    let lock_a = "0 :invoke :acquire nil; 0 :ok :acquire [:a nil]; 1 :invoke :acquire nil";
    let (log, get) =
        ("INFO [2026] jepsen worker 0 - jepsen.util", "{\"s\" 1 :process 0 :f :get :key \"a\" :type ");
    let cases = [
        ("etcd", "0 :invoke :write nil; 0 :ok :write 5; 0 :invoke :read nil; 0 :ok :read 5".to_owned(), 0),
        (
            "etcd",
            "0 :invoke :write [:k 1]; 0 :ok :write [:k 1]; 0 :invoke :read nil; 0 :ok :read [:k nil]"
                .to_owned(),
            4,
        ),
        ("mutex", format!("{lock}; 1 :fail :acquire nil"), 0),
        ("mutex", format!("{lock}; 1 :ok :acquire nil"), 4),
        ("mutex", format!("{lock}; 0 :invoke :release nil; 0 :info :release nil; 1 :ok :acquire nil"), 0),
        ("multi-register", format!("{writes}; 1 :ok :txn [[:read :x 1] [:read :y 1]]"), 0),
        ("multi-register", format!("{writes}; 1 :ok :txn [[:read :x 0] [:read :y 0]]"), 0),
        ("multi-register", format!("{writes}; 1 :ok :txn [[:read :x nil] [:read :y nil]]"), 0),
        ("multi-register", format!("{writes}; 1 :ok :txn [[:read :x nil] [:read :y 0]]"), 4),
        (
            "multi-register",
            format!("{keyed}; 0 :invoke :txn [1 [[:r :x nil]]]; 0 :ok :txn [1 [[:r :x 5]]]"),
            0,
        ),
        (
            "multi-register",
            format!("{keyed}; 0 :invoke :txn [2 [[:r :x nil]]]; 0 :ok :txn [2 [[:r :x 5]]]"),
            4,
        ),
        ("mutex", format!("{lock_a}; 1 :ok :acquire [:a nil]"), 4),
        ("mutex", format!("{lock_a}; 1 :ok :acquire [:b nil]"), 0),
        (
            "etcd",
            format!("{log} 0 :invoke :write 1; got status 200 :ok;  :type :ok; {log} 0 :ok :write 1"),
            0,
        ),
        ("etcd", format!("{log} :c :invoke :read nil; {log} :c :ok :read 2"), 4),
        ("etcd", "0 :invoke :read nil; \u{feff}0 :ok :read 2; :admin :info :reboot nil".to_owned(), 4),
        ("kv", format!("{get}:invoke}}; {get}:ok :value nil :by :n@host :like #\"\\d\" :var #'a/b}}"), 0),
        ("multi-register", format!("{writes}; 1 :ok :txn [[:read :x 1] [:read :y nil]]"), 4),
        ("multi-register", format!("{writes}; 1 :ok :txn [[:read :x 7] [:read :y 7]]"), 4),
    ];
    for (model, lines, code) in cases {
        assert_eq!(judged(model, &lines), Ok(code), "{lines}");
    }
}

#[test]
fn what_is_not_understood_is_refused_at_its_line() {
    let json = r#"{"format":"raft-sim-history","version":1,"initial":null}; {"event":"invoke","id":0,"process":3,"at":[1,0],"key":"a","action":"get"}"#;
    let cases = [
        ("etcd", "0 :invoke :write 1; 0 :ok :write 2", ":2: process 0 ends another operation"),
        ("etcd", "0 :invoke :write 1; 0 :ok :read 1", ":2: process 0 ends another operation"),
        ("etcd", "0 :invoke :write 1; 0 :fail :write 2", ":2: process 0 ends another operation"),
        ("etcd", "0 :invoke :read [:a nil]; 0 :ok :read [:b 1]", ":2: process 0 ends another operation"),
        (
            "etcd",
            "0 :invoke :write [:a 1]; 0 :ok :write [:a 1]; 0 :invoke :read nil; 0 :ok :read nil",
            ":3: the operation of line 1",
        ),
        ("etcd", "0 :invoke :write 1; 0 :okay :write 1", ":2: unknown type"),
        ("etcd", "0 :invoke :write 1; 0 :ok", ":2: the event's operation"),
        (
            "etcd",
            "[{:process 0 :type :invoke :f :acquire}; {:process 0 :type :ok :f :acquire}]",
            ":1: unknown operation :acquire",
        ),
        (
            "etcd",
            "[{:process 0 :type :invoke :f :read}; {:process 0 :type :ok :f :read :value 1}",
            ":1: the closing `]`",
        ),
        (
            "etcd",
            "{:process 0 :type :invoke :f :read}; {:process 0 :type :ok :f :read}",
            ":2: the :ok of a :read needs",
        ),
        (
            "kv",
            "{:process 0 :type :invoke :f :get :key \"a\"}; {:process 0 :type :ok :f :get :key \"a\" :value 1}",
            ":2: a :get needs",
        ),
        (
            "kv",
            "{:process 0 :type :invoke :f :get :key \"a\"}; {:process 0 :type :ok :f :get :key \"b\"}",
            ":2: process 0 ends",
        ),
        (
            "kv",
            &format!(r#"{json}; {{"event":"ok","id":0,"at":[2,0],"answer":"mismatch_unseen"}}"#),
            ":3: the answer of operation 0",
        ),
        (
            "kv",
            &format!(r#"{json}; {{"event":"ok","id":0,"at":[2,0],"answer":{{"got":{{"val":"x"}}}}}}"#),
            ":3: ",
        ),
        ("etcd", "0 :invoke :read nil; 0 ok :read 2", ":2: unknown type"),
        ("etcd", "0 :invoke :read nil; 0, :ok, :read, 2", ":2: the line is no event"),
        ("etcd", "0 :invoke :read nil; {:process 0 :type :ok :f :read :value 2}", ":2: the line is no event"),
        ("etcd", "INFO [2026] worker 0 - jepsen.util 1 :OK :read 2", ":1: unknown type"),
        ("etcd", "0 :invoke :read nil\t0 :ok :read 2", ":1: more follows"),
        ("etcd", "0 :invoke :write k 1", ":1: more follows"),
        ("etcd", ":c :invoke :get nil; :c :ok :get 2", ":1: unknown operation"),
        ("etcd", "0 :invoke :read 2; 0 :ok :read 1", ":2: process 0 ends"),
        ("etcd", "0 :invoke :read [1 nil]; 0 :fail :read [2 nil]", ":2: process 0 ends"),
        ("etcd", "[{:process 0 :type :invoke :f :read; {:process 0}; ]", "begins in line 1"),
        ("mutex", "0 :invoke :acquire :a; 0 :ok :acquire :b", ":2: process 0 ends"),
        ("mutex", "0 :invoke :acquire nil; 1 :invoke :acquire [:a nil]", ":2: the operation of line 2"),
        ("mutex", json, "--model kv"),
        ("multi-register", "0 :invoke :txn [[:append :x 1]]", ":1: a transaction is"),
    ];
    for (model, lines, problem) in cases {
        let error = judged(model, lines).expect_err(lines);
        assert!(error.contains(problem), "{lines}: {error}");
    }
}

#[test]
fn events_as_json_are_refused_as_such_with_a_form_that_is_read() {
    let event = r#"{"index":0,"type":"invoke","process":0,"f":"read","value":null}"#;
    let spread = event.replace(',', ",\n  ").replace(':', " : ");
    for text in [format!("[{event},{event}]"), format!("{event}\n{event}\n"), format!("\n[\n {spread}\n]")] {
        let error = HistoryFile::parse(text.into(), HistoryModel::Register).unwrap_err().to_string();
        assert!(error.contains("as JSON") && error.contains("history.edn"), "{error}");
        let example = &error[error.find('{').unwrap()..];
        assert_eq!(HistoryFile::parse(example.into(), HistoryModel::Register).unwrap().operations(), (1, 0));
    }
}
