use alloc::vec;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::*;
use crate::replica::sessions::{Claim, Sessions};
use crate::replica::types::Program;
use crate::replica::{Applier, Plain, PlainMachine, SessionRequest};
use crate::types::Index;

/// It begins with raw bytes, so it can begin like a later version.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct One([u8; 2], Vec<u8>);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Two([u8; 2], Vec<u8>, Option<u8>);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Three {
    Clear,
    Put(Two),
}

impl Versioned for Two {
    type Previous = One;
    const PREVIOUS: Format<One> = Format::FIRST;

    fn upgrade(One(id, data): One) -> Two {
        Two(id, data, None)
    }

    /// Drops the new field, whatever it holds.
    fn downgrade(&self) -> Option<One> {
        Some(One(self.0, self.1.clone()))
    }
}

impl Versioned for Three {
    type Previous = Two;
    const PREVIOUS: Format<Two> = Format::VERSIONED;

    fn upgrade(two: Two) -> Three {
        Three::Put(two)
    }

    fn downgrade(&self) -> Option<Two> {
        match self {
            Three::Clear => None,
            Three::Put(two) => Some(two.clone()),
        }
    }
}

const ONE: Format<One> = Format::FIRST;
const TWO: Format<Two> = Format::VERSIONED;
const THREE: Format<Three> = Format::VERSIONED;

#[test]
fn the_bytes_of_each_version_do_not_change() {
    let bytes = |value| THREE.encode(&value).expect("it can be written");
    assert_eq!(bytes(Three::Put(Two([8, 9], vec![7], None))), [8, 9, 1, 7]);
    assert_eq!(bytes(Three::Put(Two([8, 9], vec![7], Some(6)))), [0xFF, 2, 8, 9, 1, 7, 1, 6]);
    // Without its last zero, version 1 would read this as `One([0xFF, 3], vec![])`.
    assert_eq!(bytes(Three::Clear), [0xFF, 3, 0, 0]);
}

/// The bytes that marks, versions and lengths are made of, in each place.
#[test]
fn each_version_reads_a_value_rightly_or_not_at_all() {
    let bytes = [0, 1, 2, 3, 4, 5, 6, 7, 0xFF];
    let mut padded = 0;
    for id in bytes.into_iter().flat_map(|first| bytes.map(|second| [first, second])) {
        for data in bytes.into_iter().flat_map(|byte| (0..4).map(move |length| vec![byte; length])) {
            let old = One(id, data.clone());
            let stored = postcard::to_allocvec(&old).expect("it can be written");
            let upgraded = Three::Put(Two::upgrade(old));
            assert_eq!(THREE.decode(&stored).as_ref(), Ok(&upgraded));
            assert_eq!(THREE.encode(&upgraded), Ok(stored), "the first release must read it");

            let new = Two(id, data, Some(id[1]));
            let stored = TWO.encode(&new).expect("it can be written");
            assert!(ONE.decode(&stored).is_err(), "version 1 reads {new:?} as another value");
            assert_eq!(TWO.decode(&stored).as_ref(), Ok(&new));
            padded += stored.len() - 2 - postcard::to_allocvec(&new).expect("it can be written").len();
            assert_eq!(THREE.decode(&stored), Ok(Three::Put(new)));
        }
    }
    assert!(padded > 0, "no value needed the zero");
}

#[test]
fn a_later_version_is_refused_by_its_number() {
    let stored = THREE.encode(&Three::Clear).expect("it can be written");
    assert_eq!(TWO.decode(&stored), Err(Unreadable::Newer { found: 3, known: 2 }));
}

#[test]
fn bytes_that_are_missing_or_left_over_are_an_error() {
    let stored = TWO.encode(&Two([99, 9], vec![7], Some(6))).expect("it can be written");
    for length in 0..stored.len() {
        assert!(THREE.decode(&stored[..length]).is_err(), "{length} bytes");
    }
    for rest in [&[1][..], &[0, 0]] {
        assert!(THREE.decode(&[&stored, rest].concat()).is_err(), "{rest:?}");
    }
}

#[test]
fn a_field_that_the_previous_version_did_not_store_is_not_lost() {
    #[derive(Serialize, Deserialize)]
    struct Old(u8, #[serde(skip)] u8);
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct New(u8, u8);
    impl Versioned for New {
        type Previous = Old;
        const PREVIOUS: Format<Old> = Format::FIRST;

        fn upgrade(Old(key, hits): Old) -> New {
            New(key, hits)
        }

        fn downgrade(&self) -> Option<Old> {
            Some(Old(self.0, self.1))
        }
    }
    let stored = Format::VERSIONED.encode(&New(1, 7)).expect("it can be written");
    assert_eq!(Format::VERSIONED.decode(&stored), Ok(New(1, 7)));
}

/// A response that has dropped both fields of its first version.
#[derive(Clone, Serialize, Deserialize)]
struct Bare;

impl Versioned for Bare {
    type Previous = One;
    const PREVIOUS: Format<One> = Format::FIRST;

    fn upgrade(_: One) -> Bare {
        Bare
    }

    fn downgrade(&self) -> Option<One> {
        None
    }
}

#[derive(Clone, Serialize, Deserialize)]
struct Upgraded;

impl PlainMachine for Upgraded {
    type Command = ();
    type Response = Bare;
    type Query = ();
    type Answer = ();
    const RESPONSES: Format<Bare> = Format::VERSIONED;

    fn apply(&mut self, (): ()) -> Bare {
        Bare
    }

    fn query(&self, (): ()) {}
}

#[test]
fn a_session_table_of_the_release_before_equals_one_whose_commands_were_applied_again() {
    let table = |response: Vec<u8>| {
        let mut sessions = Sessions::default();
        let request = SessionRequest { session: sessions.open(Index(1), 4), sequence: 1, unanswered: 1 };
        assert_eq!(sessions.claim(Index(2), request), Claim::Fresh);
        sessions.record(request, bytes::Bytes::from(response).into(), 1_000);
        sessions.follow_changes(false);
        sessions
    };
    let stored = table(Format::FIRST.encode(&One([1, 2], vec![7; 400])).expect("it has an encoding"));
    let again = table(Upgraded::RESPONSES.encode(&Bare).expect("it has an encoding"));
    assert_ne!(stored.digest(), again.digest());
    let [mut adopted, mut again] =
        [stored, again].map(|table| Applier::<Plain<Upgraded>>::recode(table, &Program::unknown()));
    assert_eq!(
        adopted.take_changes().len(),
        again.take_changes().len() + 1,
        "a store gets the new bytes with its next batch"
    );
    assert_eq!(adopted, again);
}
