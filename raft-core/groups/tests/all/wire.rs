//! The bytes of a group's message, as `docs/reference/formats.md` has them.

use raft_core::message::{Envelope, Message, Wake};
use raft_core::shared::{append_envelope, read_envelope};
use raft_core::{Boot, ClusterId, Epoch, Incarnation, Member, NodeId, Term};

const BYTES: &[u8] =
    &[1, 2, 0, 0, 0, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0, 8, 0, 0, 0, 0, 0, 0, 0, 3, 4, 6, 7, 0x80, 1, 26, 9];

#[test]
fn an_envelope_has_these_bytes_and_no_fewer_or_more() {
    let member = |id, number| Member { id: NodeId(id), incarnation: Incarnation(number) };
    let envelope = Envelope {
        cluster: ClusterId(0x0201),
        epoch: Epoch(3),
        from: member(4, 5),
        from_boot: Boot(6),
        to: member(7, 8),
        to_boot: Boot(128),
        message: Message::Wake(Wake { term: Term(9) }),
    };
    let mut bytes = Vec::new();
    append_envelope(&envelope, &mut bytes);
    assert_eq!(bytes, BYTES);
    let read = |bytes: &[u8]| {
        let mut out =
            Envelope { cluster: ClusterId(0), message: Message::Wake(Wake { term: Term(0) }), ..envelope };
        read_envelope(bytes, &mut out, &mut Vec::new()).map(|()| out)
    };
    assert_eq!(read(BYTES).as_ref(), Some(&envelope));
    assert!((0..BYTES.len()).all(|length| read(&BYTES[..length]).is_none()));
    assert_eq!(read(&[BYTES, &[0]].concat()), None);
}
