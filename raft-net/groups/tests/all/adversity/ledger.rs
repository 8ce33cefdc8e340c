//! What the clients of one group have seen. To the checker, the last token of the list is a register.

use std::collections::BTreeSet;
use std::sync::Mutex;

use raft_check::kv::{self, KvHistory, KvModel, Operation};
use raft_check::{Budget, OperationId, ProcessId, Verdict};

use crate::process::{Answer, Failure};

const KEY: &str = "last";

#[derive(Default)]
pub(crate) struct Ledger(Mutex<Seen>);

#[derive(Default)]
struct Seen {
    history: KvHistory,
    /// The tokens that were not refused.
    possible: BTreeSet<u64>,
    /// Tokens with the positions that a write or a read has shown.
    placed: BTreeSet<(u64, usize)>,
}

impl Ledger {
    /// The ledger of a group that was restored with these tokens.
    pub(crate) fn restored(tokens: &[u64]) -> Ledger {
        let ledger = Ledger::default();
        for (token, position) in tokens.iter().zip(0..) {
            ledger.write_token(*token, |_| Ok(vec![position]));
        }
        ledger
    }

    /// Records the write of a new token. Returns the name of its outcome.
    pub(crate) fn write(&self, call: impl FnOnce(u64) -> Answer) -> &'static str {
        self.write_token(getrandom::u64().unwrap() >> 1, call)
    }

    fn write_token(&self, token: u64, call: impl FnOnce(u64) -> Answer) -> &'static str {
        let id = self.invoke(Operation::put(KEY, token.to_string()));
        let (answer, mut seen) = (call(token), self.0.lock().unwrap());
        match answer {
            Ok(position) => {
                seen.possible.insert(token);
                seen.placed.insert((token, position[0] as usize));
                seen.history.ok_next(id, kv::Answer::done()).map(|()| "writes acknowledged")
            }
            Err(Failure::Unknown) => {
                seen.possible.insert(token);
                seen.history.unknown(id).map(|()| "writes of unknown outcome")
            }
            Err(Failure::NoEffect(_)) => seen.history.fail(id).map(|()| "writes refused"),
        }
        .unwrap()
    }

    pub(crate) fn read(&self, call: impl FnOnce() -> Answer) -> &'static str {
        let id = self.invoke(Operation::get(KEY));
        let (answer, mut seen) = (call(), self.0.lock().unwrap());
        let Ok(tokens) = answer else { return seen.history.fail(id).map(|()| "reads refused").unwrap() };
        seen.history.ok_next(id, kv::Answer::got(tokens.last().map(u64::to_string).as_deref())).unwrap();
        seen.placed.extend(tokens.into_iter().zip(0..));
        "reads answered"
    }

    fn invoke(&self, operation: Operation) -> OperationId {
        let history = &mut self.0.lock().unwrap().history;
        history.invoke_next(ProcessId(history.len() as u64), operation).unwrap()
    }

    /// Judges the history, with the list as it was read after all requests.
    pub(crate) fn check(&self, tokens: &[u64]) -> Result<(), String> {
        self.read(|| Ok(tokens.to_vec()));
        let Seen { history, possible, placed } = &mut *self.0.lock().unwrap();
        if let Some((token, position)) =
            placed.iter().find(|(token, position)| tokens.get(*position) != Some(token))
        {
            return Err(format!("lost: {token} was seen at {position}, and the list is {tokens:?}"));
        }
        if let Some(token) = tokens.iter().find(|token| !possible.remove(token)) {
            return Err(format!("extra: {token} is there twice, was refused or is of another group"));
        }
        let report = raft_check::check(KvModel::default(), history, Budget::default());
        if matches!(report.verdict, Verdict::Linearizable { .. }) {
            Ok(())
        } else {
            Err(format!("order: {report}"))
        }
    }
}

#[test]
fn a_lost_write_a_doubled_one_and_a_stale_read_are_found() {
    for (read, kept, verdict) in
        [(1, 1, None), (1, 0, Some("lost")), (1, 2, Some("extra")), (0, 1, Some("order"))]
    {
        let (ledger, mut written) = (Ledger::default(), Vec::new());
        ledger.write(|token| {
            written.push(token);
            Ok(vec![0])
        });
        ledger.read(|| Ok(written.repeat(read)));
        assert_eq!(
            ledger.check(&written.repeat(kept)).err().as_deref().and_then(|it| it.split(':').next()),
            verdict
        );
    }
}
