//! Watchers whose connections are cut at any byte, and who go on at any node. What each saw is compared with the log.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use serde_json::Value;

use crate::support::cluster::try_http_within;
use crate::support::dice::Dice;
use crate::support::watcher::{listen, open};

const PREFIXES: [&str; 3] = ["", "", "r"];
const PATIENCE: Duration = Duration::from_millis(500);
/// After so many answers that changes are gone, a watcher begins anew.
const GONE_MAX: u32 = 10;

/// The changes that a watcher got between two versions, which must be all that there were.
#[derive(Default)]
struct Stretch {
    after: u64,
    through: u64,
    changes: BTreeMap<u64, Value>,
    connections: u64,
}

/// How much was compared.
#[derive(Debug, Default)]
pub(crate) struct Compared {
    pub(crate) changes: u64,
    pub(crate) connections: u64,
    /// One for each watcher, and one more whenever no node had the changes that it lacked.
    pub(crate) stretches: u64,
}

pub(crate) struct Watchers {
    is_over: Arc<AtomicBool>,
    watchers: Vec<JoinHandle<Vec<Stretch>>>,
    scribe: Option<JoinHandle<BTreeMap<u64, String>>>,
}

impl Watchers {
    pub(crate) fn start(nodes: &[SocketAddr], seed: u64) -> Watchers {
        let is_over = Arc::new(AtomicBool::new(false));
        let shared = |purpose: u64| (nodes.to_vec(), Dice::of(seed, 200 + purpose), Arc::clone(&is_over));
        let watcher = |(number, prefix)| {
            let (nodes, dice, is_over) = shared(number);
            thread::spawn(move || watch(prefix, &nodes, dice, &is_over))
        };
        let watchers = (1..).zip(PREFIXES).map(watcher).collect();
        let (nodes, dice, flag) = shared(0);
        let scribe = Some(thread::spawn(move || copy_log(&nodes, dice, &flag)));
        Watchers { is_over, watchers, scribe }
    }

    /// Ends them, and checks that each saw every change of the log once, and no other.
    pub(crate) fn check(mut self) -> Compared {
        self.is_over.store(true, Ordering::SeqCst);
        let (log, mut compared) = (self.scribe.take().unwrap().join().unwrap(), Compared::default());
        for (watcher, prefix) in self.watchers.drain(..).zip(PREFIXES) {
            for stretch in watcher.join().unwrap() {
                compared.stretches += 1;
                compared.connections += stretch.connections;
                for (index, command) in log.range(stretch.after + 1..stretch.through + 1) {
                    let (words, change): (Vec<&str>, _) =
                        (command.split(' ').collect(), stretch.changes.get(index));
                    let seen = change.map(|change| (change["key"].as_str(), change["value"].as_str()));
                    match words[..] {
                        ["SET", key, value] if key.starts_with(prefix) => {
                            assert_eq!(seen, Some((Some(key), Some(value))), "entry {index} is {command}");
                        }
                        // Whether the others changed something depends on the state.
                        _ => assert!(
                            seen.is_none_or(|(key, _)| key == words.get(1).copied()),
                            "{index} is {command}: {seen:?}"
                        ),
                    }
                    compared.changes += u64::from(change.is_some());
                }
            }
        }
        compared
    }
}

impl Drop for Watchers {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::SeqCst);
    }
}

fn watch(prefix: &str, nodes: &[SocketAddr], mut dice: Dice, is_over: &AtomicBool) -> Vec<Stretch> {
    let (mut stretches, mut present, mut gone) = (Vec::new(), None::<Stretch>, 0);
    while !is_over.load(Ordering::SeqCst) {
        thread::sleep(Duration::from_millis(10));
        let from = present.as_ref().map_or(String::new(), |stretch| format!("&from={}", stretch.through));
        let Ok(stream) = open(*dice.pick(nodes), &format!("prefix={prefix}{from}")) else { continue };
        let most = if dice.percent(50) { 600 } else { 60_000 };
        let heard = listen(stream, dice.between(100, most), PATIENCE);
        if heard.status == 410 {
            gone += 1;
            stretches.extend(present.take_if(|_| gone % GONE_MAX == 0));
        }
        let (Some(first), Some(last)) = (heard.ids.first(), heard.ids.last()) else { continue };
        let stretch = present.get_or_insert(Stretch { after: *first, through: *first, ..Stretch::default() });
        assert!(
            *first == stretch.through && heard.ids.is_sorted(),
            "after {}: {:?}",
            stretch.through,
            heard.ids
        );
        for change in heard.changes {
            let version = change["version"].as_u64().unwrap();
            assert!(
                version > stretch.through && change["key"].as_str().unwrap().starts_with(prefix),
                "{change}"
            );
            stretch.through = version;
            stretch.changes.insert(version, change);
        }
        (stretch.through, gone) = (*last, 0);
        stretch.connections += 1;
    }
    stretches.extend(present);
    stretches
}

/// The committed entries, as far as a node still had them in memory when it was asked.
fn copy_log(nodes: &[SocketAddr], mut dice: Dice, is_over: &AtomicBool) -> BTreeMap<u64, String> {
    let mut log = BTreeMap::new();
    while !is_over.load(Ordering::SeqCst) {
        thread::sleep(Duration::from_millis(100));
        let node = *dice.pick(nodes);
        let get = |path: &str| {
            let answer = try_http_within(PATIENCE, node, ("GET", path), &[], "").ok()?;
            serde_json::from_str::<Value>(&answer.body).ok()
        };
        let Some(commit) = get("/state").and_then(|state| state["commit"].as_u64()) else { continue };
        let from = log.last_key_value().map_or(1, |(index, _)| index + 1);
        let lines = get(&format!("/log?from={from}&limit=1000")).unwrap_or_default();
        for line in
            lines.as_array().into_iter().flatten().filter(|line| line["index"].as_u64() <= Some(commit))
        {
            log.insert(
                line["index"].as_u64().unwrap(),
                line["command"].as_str().unwrap_or_default().to_owned(),
            );
        }
    }
    log
}
