//! Reads within a bound, and pages of the feed. What needs no other machine takes no time.

use raft_core::journal::Directory;
use raft_core::replica::erased::AnyQuery;
use raft_core::{Index, Instant, Span};
use raft_node::{Bound, Fed, Read, Unfed};
use raft_sim_world::subject::{Io, Reply};

use super::{WholeNode, rig};
use crate::keys::encode;
use crate::readers::Page;

impl WholeNode<'_> {
    pub(super) fn read(&mut self, io: &mut Io<'_>, id: u64, query: Vec<u8>, bound: Bound, limit: Span) {
        match self.node.read(Instant(io.now()), self.service.query(query), bound, limit) {
            Read::Called(call) => _ = self.calls.insert(call, id),
            Read::Local(query) => {
                let reply = self.read_locally(io, query);
                io.reply(id, reply);
            }
        }
    }

    pub(super) fn read_locally(&mut self, io: &mut Io<'_>, query: AnyQuery) -> Reply {
        rig(io).count("reads within a bound: answered alone");
        let Ok(answer) = self.applier.query(query) else { io.exit() };
        Reply::Done(self.service.answer(answer))
    }

    pub(super) fn feed(&mut self, io: &mut Io<'_>, id: u64, from: u64) {
        let fed = self.node.feed(Index(from)).map(|fed| match fed {
            Fed::Now(page) => page,
            Fed::Load(job) => {
                rig(io).count("pages of a feed: from a disk");
                job.run(&mut |file, offset, bytes| Directory::read(io.disk(), file, offset, bytes))
            }
        });
        let page: Page<'_> = match &fed {
            None => Ok((Vec::new(), from)),
            Some(Ok(page)) => {
                let commands = page
                    .commands
                    .iter()
                    .map(|(index, body)| (index.0, postcard::from_bytes(body).unwrap_or_default()));
                // The rest of a command is zeros.
                Ok((
                    commands
                        .map(|(index, bytes): (_, &[u8])| (index, &bytes[..bytes.len().min(32)]))
                        .collect(),
                    page.next.0,
                ))
            }
            Some(Err(Unfed::Gone(first))) => Err(Some(first.0)),
            Some(Err(Unfed::Removed)) => Err(None),
            Some(Err(Unfed::Unread)) => return io.reply(id, Reply::Refused),
        };
        io.reply(id, Reply::Done(encode(&page)));
    }
}
