//! Why a node refuses or ends a connection, with counters. The documentation of `tls` explains each reason.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Refusal {
    BadHandshake,
    BadCertificate,
    WrongIdentity,
    UnknownPeer,
    RateLimited,
    TooLarge,
    Silent,
}

/// The names in metrics, in the order of the variants. They are stable.
const NAMES: [&str; Refusal::Silent as usize + 1] = [
    "bad_handshake",
    "bad_certificate",
    "wrong_identity",
    "unknown_peer",
    "rate_limited",
    "too_large",
    "silent",
];

#[derive(Default)]
pub(super) struct Refusals([u64; NAMES.len()]);

impl Refusals {
    pub(super) fn count(&mut self, reason: Refusal) {
        self.0[reason as usize] += 1;
    }

    pub(super) fn all(&self) -> Vec<(&'static str, u64)> {
        NAMES.into_iter().zip(self.0).collect()
    }
}
