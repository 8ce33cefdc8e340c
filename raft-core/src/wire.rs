//! From messages to datagrams and back: checksummed, versioned and canonical.
//!
//! A host takes [`Links`], which also repairs losses and finds the rate of each path. Without a link, [`Encoder`] turns an [`Envelope`]
//! into datagrams that all leave at once, and [`Decoder`] turns datagrams into envelopes. Each receiver returns exactly
//! the envelope that was sent. Damage, another format, a second encoding of the same message and bytes left over
//! are a [`WireError`]. `docs/reference/formats.md` shows every byte.
//!
//! Architecture Invariant: a length that a datagram claims never causes an allocation.
//!
//! Absent: the sender that a datagram names is not proven. The transport provides secrecy and authenticity.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use crate::config::ConfigError;
use crate::invariant::broken;
use crate::message::Envelope;
use crate::types::Instant;

pub(crate) mod canonical;
mod datagram;
mod joining;
mod link;
mod links;
mod numbers;
mod parity;
#[cfg(feature = "groups")]
pub(crate) mod shared;

use datagram::{Datagram, PREFIX_BYTES, PieceHeader};
use joining::Joining;
use numbers::Numbers;
use parity::Groups;

pub use joining::{JOINING_MESSAGES_MAX, JOINING_PEERS_MAX, JOINING_SPAN};
pub use link::LinkFigures;
pub use links::{LINKS_MAX, Links};

/// Sizes of datagrams and messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WireConfig {
    /// The size of the largest datagram that this node sends.
    ///
    /// It must be at least [`DATAGRAM_BYTES_MIN`]. Peers may use different values.
    pub datagram_bytes_max: usize,
    /// The size of the largest message that is sent or reassembled.
    ///
    /// It must allow for the largest append: the larger of `append_bytes_max` and `command_bytes_max` of
    /// [`Config`](crate::Config), plus 1 KiB.
    pub message_bytes_max: usize,
    /// The most bytes of partly reassembled messages kept for one peer.
    ///
    /// Above this limit, the oldest messages are discarded. It must be at least `message_bytes_max`.
    pub joining_bytes_max: usize,
}

/// Room for the header of a piece and a little of its content.
pub const DATAGRAM_BYTES_MIN: usize = 128;

/// The highest loss for [`Encoder::expect_loss`].
pub const LOSS_PERCENT_MAX: u8 = 25;

impl Default for WireConfig {
    fn default() -> WireConfig {
        WireConfig { datagram_bytes_max: 1_200, message_bytes_max: 2 << 20, joining_bytes_max: 8 << 20 }
    }
}

impl WireConfig {
    /// Checks the sizes against each other.
    ///
    /// # Errors
    /// The first setting that can't work.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let rules = [
            (self.datagram_bytes_max >= DATAGRAM_BYTES_MIN, "datagram_bytes_max", "must be at least 128"),
            (self.message_bytes_max >= DATAGRAM_BYTES_MIN, "message_bytes_max", "must be at least 128"),
            (u32::try_from(self.message_bytes_max).is_ok(), "message_bytes_max", "must be below 2^32"),
            (
                self.joining_bytes_max >= self.message_bytes_max,
                "joining_bytes_max",
                "must be at least message_bytes_max",
            ),
        ];
        ConfigError::check(&rules)
    }
}

/// Turns messages into datagrams.
///
/// One encoder serves all peers of a node for a whole boot. It numbers the messages that it splits, and (member, boot,
/// number) identifies such a message for ever. The same message gets the same number again, so the receiver joins the datagrams of
/// all its copies. A megabyte hardly ever crosses a lossy link whole, but each of its datagrams does within a few tries.
///
/// **A new host should use [`Links`] instead.** An encoder has no congestion control, so a follower that catches up over a slow line can
/// delay heartbeats until the leader is deposed.
///
/// # Example
/// ```
/// use raft_core::message::{Envelope, Heartbeat, Message};
/// use raft_core::wire::{Decoder, Encoder, WireConfig};
/// use raft_core::*;
///
/// let member = |id| Member { id: NodeId(id), incarnation: Incarnation(7) };
/// let envelope = Envelope {
///     cluster: ClusterId(1), epoch: Epoch(0), from: member(1), from_boot: Boot(1), to: member(2), to_boot: Boot(0),
///     message: Message::Heartbeat(Heartbeat { term: Term(3), round: Round(9), commit: Index(17) }),
/// };
/// let mut decoder = Decoder::new(WireConfig::default());
/// let mut arrived = Vec::new();
/// Encoder::new(WireConfig::default())
///     .encode(&envelope, &mut |datagram| arrived.push(decoder.handle_datagram(Instant(0), datagram)))?;
/// assert_eq!(arrived, [Ok(Some(envelope))]);
/// # Ok::<(), raft_core::wire::WireError>(())
/// ```
#[derive(Clone, Debug)]
pub struct Encoder {
    config: WireConfig,
    numbers: Numbers,
    loss_percent: u8,
    /// The prefix and the message. Kept between calls for its capacity.
    whole: Vec<u8>,
    /// One piece. Kept between calls for its capacity.
    piece: Vec<u8>,
}

impl Encoder {
    /// An encoder for one boot of one node.
    ///
    /// # Panics
    /// With settings that [`WireConfig::validate`] refuses.
    #[must_use]
    pub fn new(config: WireConfig) -> Encoder {
        assert_eq!(config.validate(), Ok(()));
        Encoder { config, numbers: Numbers::default(), loss_percent: 0, whole: Vec::new(), piece: Vec::new() }
    }

    /// From now on, a message of several datagrams gets so many more that it arrives although the links lose this share of them by
    /// chance. 0, the default, adds none. For 64 KiB, 1 % costs 9 % more datagrams, and 5 % costs 21 % more. A short
    /// message gets at most twice as many.
    ///
    /// It does not help a link that loses datagrams because it is full. A decoder of release 0.1.0 takes the additional datagrams
    /// for [malformed](WireError::Malformed), and reads the others as before.
    ///
    /// # Errors
    /// The loss is above [`LOSS_PERCENT_MAX`]. Nothing is changed.
    pub fn expect_loss(&mut self, percent: u8) -> Result<(), ConfigError> {
        if percent > LOSS_PERCENT_MAX {
            return Err(ConfigError { setting: "loss_percent", rule: "must be at most 25" });
        }
        self.loss_percent = percent;
        Ok(())
    }

    /// Calls `send` for each datagram of the message: in order, but a repeat begins in the middle.
    ///
    /// # Errors
    /// [`WireError::TooLarge`] for a message above `message_bytes_max`. Then nothing is sent.
    pub fn encode(&mut self, envelope: &Envelope, send: &mut dyn FnMut(&[u8])) -> Result<(), WireError> {
        let mut whole = core::mem::take(&mut self.whole);
        datagram::start_whole(&mut whole);
        let written = canonical::append(envelope, &mut whole, PREFIX_BYTES + self.config.message_bytes_max);
        if written {
            if whole.len() + datagram::CHECKSUM_BYTES <= self.config.datagram_bytes_max {
                datagram::seal(&mut whole);
                send(&whole);
            } else {
                self.split(envelope, &whole[PREFIX_BYTES..], send);
            }
        }
        whole.clear();
        self.whole = whole;
        if written { Ok(()) } else { Err(WireError::TooLarge) }
    }

    fn split(&mut self, envelope: &Envelope, message: &[u8], send: &mut dyn FnMut(&[u8])) {
        let capacity = self.config.datagram_bytes_max - datagram::PIECE_OVERHEAD_BYTES;
        // All pieces but the last have the same length, so the number and the total tell where each piece belongs.
        let count = message.len().div_ceil(capacity);
        let piece_bytes = message.len().div_ceil(count);
        let narrow = |length: usize| u32::try_from(length).expect("validate() keeps messages below 2^32");
        let checksum = datagram::checksum(message);
        let (number, earlier_copies) = self.numbers.of(checksum);
        let header = PieceHeader {
            from: envelope.from,
            from_boot: envelope.from_boot,
            number,
            is_parity: false,
            ordinal: 0,
            count: narrow(count),
            total_bytes: narrow(message.len()),
            checksum,
        };
        // A full queue drops the end of each burst. Steps of the golden ratio spread the beginnings evenly.
        let first = ((u64::from(earlier_copies.wrapping_mul(0x9e37_79b9)) * count as u64) >> 32) as usize;
        let pieces = (0..header.count).zip(message.chunks(piece_bytes));
        for (ordinal, content) in pieces.clone().skip(first).chain(pieces.take(first)) {
            datagram::write_piece(&mut self.piece, &PieceHeader { ordinal, ..header }, content);
            send(&self.piece);
        }
        let groups = Groups::of(header.count);
        for ordinal in 0..groups.parities(self.loss_percent) {
            let piece = |at: u32| message.chunks(piece_bytes).nth(at as usize).map(|piece| (at, piece));
            let mut sum = alloc::vec![0; piece_bytes];
            groups.add(ordinal, &mut sum, groups.pieces_beside(ordinal).filter_map(piece));
            datagram::write_piece(&mut self.piece, &PieceHeader { ordinal, is_parity: true, ..header }, &sum);
            send(&self.piece);
        }
        self.piece.clear();
    }
}

/// Turns datagrams into messages. Its memory is limited, whatever arrives.
///
/// Half-joined messages are stored per claimed sender: for each of at most [`JOINING_PEERS_MAX`] peers, at most
/// `joining_bytes_max` bytes and [`JOINING_MESSAGES_MAX`] messages, each until no piece of it has come for [`JOINING_SPAN`].
/// Raft retransmits what is lost.
#[derive(Clone, Debug)]
pub struct Decoder {
    config: WireConfig,
    joining: Joining,
}

impl Decoder {
    /// A decoder for all peers of a node.
    ///
    /// # Panics
    /// With settings that [`WireConfig::validate`] refuses.
    #[must_use]
    pub fn new(config: WireConfig) -> Decoder {
        assert_eq!(config.validate(), Ok(()));
        let joining = Joining::new(config.joining_bytes_max);
        Decoder { config, joining }
    }

    /// Takes a datagram. Returns `Ok(Some)` when it completes a message, `Ok(None)` when more pieces are missing.
    ///
    /// `now` is used only for the age of half-joined messages. If the clock runs backwards, they stay longer,
    /// within the other limits.
    ///
    /// # Errors
    /// The datagram, or the message that it completes, is invalid and already discarded. Count the error and go on.
    pub fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) -> Result<Option<Envelope>, WireError> {
        self.take(now, datagram::parse(datagram)?)
    }

    /// Checks everything that must hold between two calls.
    ///
    /// # Errors
    /// The broken rule, in words: a defect of this crate.
    #[doc(hidden)]
    pub fn check_invariants(&self) -> Result<(), String> {
        self.joining.check_invariants().map_err(broken)
    }

    fn take(&mut self, now: Instant, datagram: Datagram<'_>) -> Result<Option<Envelope>, WireError> {
        match datagram {
            // The sender offers a link, and goes on without one.
            Datagram::Packet(packet) => link::Packet::parse(packet).map(|_| None).ok_or(WireError::Malformed),
            Datagram::Whole(message) => {
                if message.len() > self.config.message_bytes_max {
                    return Err(WireError::TooLarge);
                }
                from_bytes(message).map(Some)
            }
            Datagram::Piece(header, content) => {
                header.check(content.len(), self.config.message_bytes_max)?;
                let Some(message) = self.joining.handle_piece(now, &header, content)? else {
                    return Ok(None);
                };
                let envelope = from_bytes(&message)?;
                if (envelope.from, envelope.from_boot) != (header.from, header.from_boot) {
                    return Err(WireError::Inconsistent);
                }
                Ok(Some(envelope))
            }
        }
    }

    /// Bytes of all half-joined messages, of all peers.
    #[must_use]
    pub fn joining_bytes(&self) -> usize {
        self.joining.bytes()
    }

    /// The number of half-joined messages, of all peers.
    #[must_use]
    pub fn joining_messages(&self) -> usize {
        self.joining.messages()
    }

    /// The number of half-joined messages that were discarded so far, because of their age or a limit.
    #[must_use]
    pub fn abandoned(&self) -> u64 {
        self.joining.abandoned()
    }
}

/// A datagram is not one of ours, is damaged, or exceeds a limit. Drop it and count it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WireError {
    /// The checksum does not match: the datagram is damaged, or not ours.
    Checksum,
    /// The datagram is shorter than a header, or its length differs from the length in its header.
    Length,
    /// A format version that this version does not understand.
    Version(u16),
    /// The content is not the canonical encoding of a message.
    Malformed,
    /// A message above `message_bytes_max`.
    TooLarge,
    /// A piece that contradicts another piece of the same message, or a packet of two other members.
    Inconsistent,
}

impl fmt::Display for WireError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WireError::Checksum => {
                write!(
                    f,
                    "a datagram's checksum does not match: it is damaged, or not ours; drop and count it"
                )
            }
            WireError::Length => {
                write!(f, "a datagram is shorter or longer than its header says; drop and count it")
            }
            WireError::Version(version) => write!(
                f,
                "a datagram of format version {version}, and this node understands only {}; drop and count it, and \
                 upgrade this node if the sender is a newer one",
                datagram::VERSION
            ),
            WireError::Malformed => {
                write!(
                    f,
                    "a datagram's content is not the canonical encoding of a message; drop and count it"
                )
            }
            WireError::TooLarge => {
                write!(
                    f,
                    "a message above message_bytes_max; drop and count it, and compare both nodes' settings"
                )
            }
            WireError::Inconsistent => {
                write!(
                    f,
                    "a piece contradicts other pieces of its message, or a packet is for another link; drop and count it"
                )
            }
        }
    }
}

impl core::error::Error for WireError {}

/// All bytes of a message in one piece, without the header of a datagram; for tests and transcripts.
#[must_use]
pub fn to_bytes(envelope: &Envelope) -> Vec<u8> {
    let mut bytes = Vec::new();
    let written = canonical::append(envelope, &mut bytes, usize::MAX);
    assert!(written, "an envelope's types have no failing encoding, and nothing bounds it here");
    bytes
}

/// The reverse of [`to_bytes`]: the only message with these bytes.
///
/// # Errors
/// [`WireError::Malformed`] for anything that [`to_bytes`] never returns.
pub fn from_bytes(bytes: &[u8]) -> Result<Envelope, WireError> {
    canonical::parse(bytes).map_err(|_| WireError::Malformed)
}
