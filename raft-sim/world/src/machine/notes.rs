//! Damage to the notes that a store keeps for its replica. `docs/reference/formats.md` has their layout.

use raft_core::Index;
use raft_core::replica::store::Stored;

type Notes = Vec<(Vec<u8>, Vec<u8>)>;

/// What a store says that has not kept its marks whole, or that another version has written.
pub(crate) fn spoiled(stored: &Stored, luck: u64) -> Stored {
    let bytes = postcard::to_allocvec(stored).expect("notes can be encoded");
    let (mut index, mut notes): (Index, Notes) = postcard::from_bytes(&bytes).expect("a map reads as a list");
    let (kind, luck) = (luck % 8, (luck >> 3) as u16 as usize);
    // The head is the first note.
    match (kind, notes.first_mut()) {
        (0, _) | (_, None) => index = index.next(),
        (1, Some((_, head))) => head[0] += 1,
        (2, Some((_, head))) => _ = head.pop(),
        (3, Some(_)) => _ = notes.remove(0),
        // A session or a response that is cut short, or that belongs to nothing.
        _ => notes.push((vec![b"rsx"[luck % 3]; [0, 5, 9, 17][luck / 3 % 4]], vec![0; 1])),
    }
    Stored::new(index, notes)
}
