//! The reasons for dropped datagrams, with counters.

macro_rules! reasons {
    ($($(#[doc = $doc:literal])+ $variant:ident = $name:literal,)+) => {
        /// Why a datagram was dropped. It is counted, and its sender gets no answer.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
        #[error("{}", self.name())]
        pub enum Dropped {
            $($(#[doc = $doc])+ $variant,)+
        }

        impl Dropped {
            /// Every reason, in the order of the checks.
            pub(crate) const ALL: &'static [Dropped] = &[$(Dropped::$variant,)+];

            /// The reason's name in metrics. Names are stable and in lower case.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Dropped::$variant => $name,)+
                }
            }
        }
    };
}

reasons! {
    /// Shorter than the shortest datagram of its kind.
    TooShort = "too_short",
    /// The datagram belongs to another protocol, or to another version of this protocol.
    NotOurs = "not_ours",
    /// The datagram's length or reserved bytes are invalid.
    Malformed = "malformed",
    /// A handshake has an invalid MAC. Its sender is not a member, belongs to another cluster or epoch, or uses an old
    /// secret. Alternatively, the handshake is meant for another member, or was corrupted.
    BadMac = "bad_mac",
    /// Too many handshakes arrived at once.
    RateLimited = "rate_limited",
    /// A handshake has a valid MAC, but Noise rejects its content.
    BadHandshake = "bad_handshake",
    /// A handshake with a key that belongs to no peer, or to a removed one.
    UnknownKey = "unknown_key",
    /// A handshake with the key of one peer and the identity of another member, or for another incarnation of this member.
    WrongIdentity = "wrong_identity",
    /// A handshake from before the peer's last restart, or from a peer that was restored from an old backup.
    OldBoot = "old_boot",
    /// A handshake that is not newer than an earlier one.
    HandshakeReplayed = "handshake_replayed",
    /// The datagram refers to a session or handshake that this member does not have, or no longer has.
    WrongSession = "wrong_session",
    /// A datagram with the same counter was already accepted.
    Replayed = "replayed",
    /// Its counter is below the replay window, or above the limit of a session.
    TooOld = "too_old",
    /// The datagram's authentication tag is invalid, so it was forged or corrupted in transit.
    BadTag = "bad_tag",
}

/// Counters by reason.
#[derive(Clone, Debug, Default)]
pub(crate) struct DropCounters([u64; Dropped::ALL.len()]);

impl DropCounters {
    pub(crate) fn count(&mut self, reason: Dropped) {
        self.0[reason as usize] += 1;
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&'static str, u64)> + '_ {
        Dropped::ALL.iter().map(|reason| (reason.name(), self.0[*reason as usize]))
    }
}
