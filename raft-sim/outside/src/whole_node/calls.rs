//! The calls that the node's service carries out. What needs no other machine takes no time.

use raft_core::journal::Directory;
use raft_core::{Instant, Span};
use raft_node::{Answer, Ask, MemberError, Served, Unanswered, Unfed, patience};
use raft_sim_world::subject::{Io, Reply};

use super::{WholeNode, rig};
use crate::keys::encode;
use crate::readers::Page;

impl WholeNode<'_> {
    pub(super) fn call(&mut self, io: &mut Io<'_>, id: u64, ask: Ask) {
        let timeout = Span(io.election_timeout());
        // A feed that finds nothing waits for a while, and then gets an empty page.
        let limit = if let Ask::Feed(_) = ask { Span(timeout.0 / 4) } else { patience(timeout) };
        self.calls.insert(self.node.call(Instant(io.now()), ask, limit), id);
    }

    pub(super) fn serve(&mut self, io: &mut Io<'_>, served: Served) {
        let (call, result) = match served {
            Served::Ended(call, result) => (call, result),
            Served::Inspect(call, inspection) => {
                rig(io).count("reads within a bound: answered alone");
                let Ok(answer) = inspection.run(self.applier.inspected()) else { io.exit() };
                (call, Ok(answer))
            }
            Served::Load(call, plan) => {
                rig(io).count("pages of a feed: from a disk");
                let mut read = |file: &str, offset, bytes| Directory::read(io.disk(), file, offset, bytes);
                (call, self.node.load_page(plan).run(&mut read).map(Answer::Page).map_err(Unanswered::Unfed))
            }
            Served::Changed(..) => return,
        };
        let page = |page: Page<'_>| Reply::Done(encode(&page));
        let reply = match result {
            Ok(Answer::Response(response)) => Reply::Done(self.service.response(response)),
            Ok(Answer::Answer(answer) | Answer::Read(answer, _)) => Reply::Done(self.service.answer(answer)),
            Ok(Answer::Page(fed)) => page(Ok((
                fed.commands.iter().map(|(index, body)| (index.0, beginning(body))).collect(),
                fed.next.0,
            ))),
            Ok(Answer::Amended | Answer::Applied(_) | Answer::Backup(_)) => Reply::Done(Vec::new()),
            Err(Unanswered::Unfed(Unfed::Gone(first))) => page(Err(Some(first.0))),
            Err(Unanswered::Unfed(Unfed::Removed)) => page(Err(None)),
            Err(
                Unanswered::Unknown
                | Unanswered::ResponseLost(_)
                | Unanswered::Ahead(_)
                | Unanswered::Member(MemberError::TimedOut | MemberError::Stopped),
            ) => Reply::Unknown,
            Ok(Answer::Lost(_)) | Err(_) => Reply::Refused,
        };
        io.reply(self.calls.remove(&call).expect("each call ends once"), reply);
    }
}

/// The first bytes of a command. The rest is zeros.
fn beginning(body: &[u8]) -> &[u8] {
    let bytes: &[u8] = postcard::from_bytes(body).unwrap_or_default();
    &bytes[..bytes.len().min(32)]
}
