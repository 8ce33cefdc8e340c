//! Each call to the shipped client ends once, in time, and with a result that fits the order in which all states apply the commands.

use raft_core::Index;
use raft_core::replica::Plain;
use raft_core::replica::erased::decode_command;
use raft_node::{Answer, Call, Page, Unanswered, Unfed};

use super::{Rules, Verdict, broken};
use crate::walk::ledger::{Balance, Ledger, Receipt};

/// What a client has asked for.
#[derive(Clone, Copy, Debug)]
pub(in crate::walk) enum Called {
    /// With the number of its attempt. All retries of the call have that number.
    Command(usize),
    /// The state that answers must have the entries through this index, and at least this many commands.
    Read { index: Index, commands: usize },
    /// The applied commands from this index on.
    Feed(Index),
}

impl Rules {
    /// `applied` is how far the state of the node is.
    #[allow(clippy::wildcard_enum_match_arm, reason = "any other result is wrong")]
    pub(in crate::walk) fn call_ended(
        &mut self,
        node: usize,
        call: Call,
        result: Result<Answer, Unanswered>,
        applied: Index,
    ) -> Verdict {
        let Some(called) = self.requests.take_call(node, call) else {
            return broken("outcome", node, &format!("ends call {}, which is not open", call.0));
        };
        let requests = &mut self.requests;
        let (rule, mistake) = match (called, result) {
            (Called::Command(attempt), Ok(Answer::Response(response))) => {
                let receipt: Receipt = response.open();
                let is_due = requests.serve_call(attempt) == Some(receipt);
                ("outcome", (!is_due).then(|| format!("the response {receipt:?}")))
            }
            (Called::Command(attempt), Err(Unanswered::Refused(refused))) => {
                ("outcome", (!requests.deny(attempt)).then(|| format!("{refused:?}, although it is applied")))
            }
            (Called::Read { index, commands }, Ok(Answer::Answer(answer))) => {
                ("stale-read", self.mistake_in_read(answer.open(), applied, (index, commands)))
            }
            (Called::Read { index, commands }, Ok(Answer::Read(answer, at))) => {
                let seen: Balance = answer.open();
                let is_of_index = self.requests.state_at(at).is_none_or(|(due, _)| due == seen);
                let other = (!is_of_index).then(|| format!("a state that is not that of {at}"));
                ("freshness", other.or_else(|| self.mistake_in_read(seen, at, (index, commands))))
            }
            (Called::Feed(from), Ok(Answer::Page(page))) => ("feed", self.mistake_in_page(from, &page)),
            (Called::Feed(from), Err(Unanswered::Unfed(Unfed::Gone(first)))) => {
                ("feed", (first <= from).then(|| format!("the commands before {first} being gone")))
            }
            (Called::Feed(_), Err(Unanswered::Unfed(Unfed::Unread))) => {
                ("feed", self.records[node].losses.is_empty().then(|| "an unreadable file".to_owned()))
            }
            (Called::Command(_), Err(Unanswered::Unknown))
            | (Called::Feed(_), Err(Unanswered::Unfed(Unfed::Removed)))
            | (Called::Read { .. } | Called::Feed(_), Err(Unanswered::Refused(_) | Unanswered::NoState)) => {
                return Ok(());
            }
            (_, result) => ("outcome", Some(format!("{:?}", result.map(|_| "another kind of answer")))),
        };
        mistake
            .map_or(Ok(()), |it| broken(rule, node, &format!("wrongly ends the call {called:?} with {it}")))
    }

    /// A read has seen a state that had the entries through `at`.
    fn mistake_in_read(&self, seen: Balance, at: Index, (index, commands): (Index, usize)) -> Option<String> {
        let is_right = at >= index && seen.commands >= commands && self.requests.was_state(seen);
        (!is_right).then(|| format!("the state after {} commands, at {at}", seen.commands))
    }

    /// A page has exactly the commands that the states have applied between its indexes, in their order.
    fn mistake_in_page(&self, from: Index, page: &Page) -> Option<String> {
        // Each command, and each known state within the page, tells how many commands came before the page.
        let by_commands = (1..).zip(&page.commands).map(|(place, (index, body))| {
            let command = decode_command::<Plain<Ledger>>(body).ok()?;
            let position = self.requests.position_of(command.attempt)?;
            position.checked_sub(place).filter(|_| (from..page.next).contains(index))
        });
        let by_states =
            (from.0 - 1..page.next.0.min(self.committed().0 + 1)).map(Index).filter_map(|index| {
                let (state, _) = self.requests.state_at(index)?;
                Some(state.commands.checked_sub(page.commands.partition_point(|(at, _)| *at <= index)))
            });
        let counts: Vec<Option<usize>> = by_commands.chain(by_states).collect();
        let is_right = page.next >= from && counts.iter().all(|count| count.is_some() && *count == counts[0]);
        (!is_right).then(|| format!("a page up to {} that has other commands than were applied", page.next))
    }
}
