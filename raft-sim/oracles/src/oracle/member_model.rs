//! The durable state of one member, and its promises.

use std::collections::BTreeSet;

use raft_core::{Boot, Index, LogId, Member, Term};

use super::image::{Held, Image, Log};
use super::medium::LogReader;
use super::quorum::Vote;
use super::read_state::Reads;

/// One member: a data directory with the node that runs on it.
#[derive(Clone, Debug)]
pub(crate) struct MemberModel {
    /// The member.
    pub(crate) member: Member,
    /// Whether it runs. It does not run between a crash and the end of the recovery.
    pub(crate) up: bool,
    /// Rot was injected since the last recovery.
    pub(crate) rotted: bool,
    /// Its boot.
    pub(crate) boot: Boot,
    /// Its durable state.
    pub(crate) image: Image,
    /// The serial number of the newest snapshot in a durable record of this boot.
    pub(crate) snapshot_serial: u64,
    /// The position of the reader in its files.
    pub(crate) reader: LogReader,
    /// Its longest durable log in this boot.
    pub(crate) longest: Index,
    /// Its logs before damage cut them. Acknowledgements from that time may still count for a quorum.
    pub(crate) remembered: Vec<Log>,
    /// The highest term in a sent message that had to wait until its term was durable.
    pub(crate) promised_term: Term,
    /// The votes that reached it in this boot: term, voter, and whether the voter compared the logs.
    pub(crate) votes_heard: BTreeSet<(Term, Member, Vote)>,
    /// The last vote that it sent.
    pub(crate) granted: Option<(Term, Member)>,
    /// The vote that was on its medium when this boot began.
    pub(crate) vote_at_boot: Option<(Term, Member)>,
    /// Its last acknowledgement: the term of that leader, and the acknowledged index. Raft allows the member to discard these
    /// entries only if a later leader's log differs.
    pub(crate) acknowledged: LogId,
    /// The index that its state has reached in this boot.
    pub(crate) applied: Index,
    /// The messages on which reads depend, in this boot.
    pub(crate) reads: Reads,
}

impl MemberModel {
    /// A member that has sent nothing yet.
    pub(crate) fn new(member: Member) -> MemberModel {
        MemberModel {
            member,
            up: false,
            rotted: false,
            boot: Boot(0),
            image: Image::default(),
            snapshot_serial: 0,
            reader: LogReader::default(),
            longest: Index(0),
            remembered: Vec::new(),
            promised_term: Term(0),
            votes_heard: BTreeSet::new(),
            granted: None,
            vote_at_boot: None,
            acknowledged: LogId::default(),
            applied: Index(0),
            reads: Reads::default(),
        }
    }

    /// Whether it holds these entries from `from` on, or held them until a damage that is not repaired.
    pub(crate) fn has_held(&self, from: Index, entries: &[Held]) -> bool {
        let through = Index((from.0 + entries.len() as u64).saturating_sub(1));
        self.logs().any(|log| log.slice(from, through) == Some(entries))
    }

    /// The last index with an entry of this term that it holds, or held until a damage.
    pub(crate) fn last_of(&self, term: Term) -> Index {
        self.logs().map(|log| log.last_of(term)).max().unwrap_or_default()
    }

    fn logs(&self) -> impl Iterator<Item = &Log> {
        std::iter::once(&self.image.log).chain(&self.remembered)
    }
}
