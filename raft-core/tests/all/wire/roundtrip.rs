//! What goes in comes out.

use proptest::prelude::*;
use raft_core::ConfigError;
use raft_core::wire::{DATAGRAM_BYTES_MIN, WireConfig, from_bytes, to_bytes};

use super::{any, decode};

proptest! {
    #[test]
    fn any_envelope_has_exactly_its_own_bytes(envelope in any::envelope()) {
        let bytes = to_bytes(&envelope);
        prop_assert_eq!(from_bytes(&bytes), Ok(envelope));
    }

    #[test]
    fn any_bytes_are_refused_or_are_a_message(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        if let Ok(envelope) = from_bytes(&bytes) {
            prop_assert_eq!(to_bytes(&envelope), bytes);
        }
    }

    #[test]
    fn any_datagram_is_refused(bytes in prop::collection::vec(any::<u8>(), 0..200), versioned in any::<bool>()) {
        let mut bytes = bytes;
        if versioned && bytes.len() > 1 {
            bytes[..2].copy_from_slice(&[2, 0]);
        }
        // One in 2^64 has the right checksum.
        prop_assert!(decode(&bytes).is_err());
    }
}

#[test]
fn sizes_that_cannot_work_are_refused_by_name() {
    let refused = |config: WireConfig| config.validate().map_err(|ConfigError { setting, .. }| setting);
    let smallest = || WireConfig { datagram_bytes_max: 128, message_bytes_max: 128 };
    assert_eq!(refused(WireConfig::default()), Ok(()));
    assert_eq!(refused(smallest()), Ok(()));
    let datagram_bytes_max = DATAGRAM_BYTES_MIN - 1;
    assert_eq!(refused(WireConfig { datagram_bytes_max, ..smallest() }), Err("datagram_bytes_max"));
    assert_eq!(refused(WireConfig { message_bytes_max: 127, ..smallest() }), Err("message_bytes_max"));
    let endless = WireConfig { message_bytes_max: 1 << 32, ..smallest() };
    assert_eq!(refused(endless), Err("message_bytes_max"));
}
