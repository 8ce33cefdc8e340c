#![expect(dead_code, reason = "most of these types are only traced")]

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::num::{NonZeroU8, NonZeroU64};
use core::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{Shape, check_written};

fn change<Stored: DeserializeOwned, Now: DeserializeOwned>() -> Result<(), String> {
    Shape::of::<Now>().check_compatible(&Shape::of::<Stored>())
}

fn is_complete<T: DeserializeOwned>() -> bool {
    Shape::of::<T>().nodes.iter().all(|node| !node.is_unknown())
}

#[track_caller]
fn assert_says(result: Result<(), String>, words: &str) {
    let message = result.expect_err("it is refused");
    assert!(message.contains(words), "{message}");
}

#[derive(Deserialize)]
enum Order {
    Deposit(u32),
    Withdraw { account: String, amount: u32 },
}

#[derive(Deserialize)]
struct Account {
    paid_in: u32,
    paid_out: u32,
}

#[test]
fn changes_that_keep_the_meaning_of_stored_bytes_are_compatible() {
    #[derive(Deserialize)]
    struct Cents(u64);
    #[derive(Deserialize)]
    enum Appended {
        #[serde(alias = "Deposit", alias = "Add")]
        Credit {
            amount: Cents,
        },
        Debit(Vec<u8>, u128),
        Bonus,
    }
    #[derive(Deserialize)]
    struct Renamed {
        #[serde(alias = "paid_in")]
        credit: u16,
        #[serde(skip)]
        cache: String,
        debit: Box<u32>,
    }
    assert_eq!((change::<Order, Appended>(), change::<Appended, Order>()), (Ok(()), Ok(())));
    assert_eq!((change::<Account, Renamed>(), change::<Renamed, Account>()), (Ok(()), Ok(())));
}

#[test]
fn an_appended_variant_with_other_fields_may_take_the_name_of_an_old_one() {
    #[derive(Deserialize)]
    enum Succeeded {
        DepositV1(u32),
        Withdraw { account: String, amount: u32 },
        Deposit { amount: u32, currency: String },
    }
    assert_eq!((change::<Order, Succeeded>(), change::<Succeeded, Order>()), (Ok(()), Ok(())));
}

#[test]
fn an_inserted_variant_is_found_although_the_one_that_it_displaces_has_changed() {
    #[derive(Deserialize)]
    enum Displaced {
        Deposit(u32),
        Bonus { account: String, amount: u32 },
        Withdraw { account: String, amount: u32, note: String },
    }
    assert_says(change::<Order, Displaced>(), "has moved its variant `Withdraw` from position 2 to 3");
    assert_says(change::<Displaced, Order>(), "has moved its variant `Withdraw` from position 3 to 2");
}

#[test]
fn each_change_that_would_misread_is_named() {
    #[derive(Deserialize)]
    enum Inserted {
        Deposit(u32),
        Bonus { account: String, amount: u32 },
        Withdraw { account: String, amount: u32 },
    }
    #[derive(Deserialize)]
    enum Signed {
        Deposit(u32),
        Withdraw { account: String, amount: i32 },
    }
    #[derive(Deserialize)]
    struct Swapped {
        paid_out: u32,
        paid_in: u32,
    }
    #[derive(Deserialize)]
    struct Longer {
        paid_in: u32,
        paid_out: u32,
        #[serde(default)]
        fees: u32,
    }
    assert_says(
        change::<Order, Inserted>(),
        "`Inserted` has moved its variant `Withdraw` from position 2 to 3",
    );
    assert_says(change::<Inserted, Order>(), "has moved its variant `Withdraw` from position 3 to 2");
    assert_says(change::<Order, Signed>(), "the field `amount` of `Signed::Withdraw` was an unsigned");
    assert_says(change::<Vec<Account>, Vec<Swapped>>(), "`Swapped` has moved its field `paid_in`");
    assert_says(change::<Account, Longer>(), "`Longer` has a new field `fees`");
    assert_says(change::<Longer, Account>(), "`Account` has lost its field `fees`");
    assert_says(change::<u8, u16>(), "the value was a u8");
    assert_says(change::<f32, f64>(), "was an f32");
    assert_says(change::<u64, Option<u64>>(), "is now an option");
    assert_says(change::<[u8; 16], [u8; 32]>(), "was an array of length 16");
    assert_says(change::<BTreeMap<NonZeroU8, u64>, BTreeMap<NonZeroU8, i64>>(), "is now a signed");
}

#[test]
fn recursive_and_validating_types_are_traced_completely() {
    #[derive(PartialEq, Eq, PartialOrd, Ord, Deserialize)]
    #[serde(try_from = "String")]
    struct Name(String);
    impl TryFrom<String> for Name {
        type Error = &'static str;

        fn try_from(text: String) -> Result<Name, &'static str> {
            if text.contains('@') { Ok(Name(text)) } else { Err("it is no name") }
        }
    }
    #[derive(Deserialize)]
    enum Tree<T> {
        Leaf(NonZeroU64, Name, T),
        Fork { left: Box<Tree<T>>, right: Box<Tree<T>> },
    }
    #[derive(Deserialize)]
    #[serde(transparent)]
    struct Nested(BTreeMap<Name, Nested>);
    #[derive(Deserialize)]
    enum Sum {
        Add(Box<Sum>, Box<Sum>),
        Number(i64),
    }
    assert!(is_complete::<(Tree<u8>, Sum, Nested, BTreeMap<SocketAddr, Result<Duration, [u8; 32]>>, u8)>());
    #[derive(Deserialize)]
    #[serde(try_from = "(u8, u8)")]
    struct Ascending;
    impl TryFrom<(u8, u8)> for Ascending {
        type Error = &'static str;

        fn try_from((low, high): (u8, u8)) -> Result<Ascending, &'static str> {
            if low < high { Ok(Ascending) } else { Err("it is empty") }
        }
    }
    assert!(is_complete::<(Ascending, u8)>());
    assert_eq!(change::<Tree<u32>, Tree<u64>>(), Ok(()));
    assert_says(change::<Tree<u32>, Tree<i32>>(), "`Tree::Leaf` was an unsigned");
}

#[test]
fn a_change_behind_a_strictly_validated_element_is_found() {
    macro_rules! check {
        ($($inner:literal as $type:ty: $accepts:expr, $message:literal;)*) => {$({
            #[derive(Deserialize)]
            #[serde(try_from = $inner)]
            struct Strict;
            impl TryFrom<$type> for Strict {
                type Error = &'static str;

                fn try_from(value: $type) -> Result<Strict, &'static str> {
                    let accepts: fn($type) -> bool = $accepts;
                    if accepts(value) { Ok(Strict) } else { Err($message) }
                }
            }
            #[derive(Deserialize)]
            enum Stock<T> {
                Add(Strict, Strict, T),
            }
            assert_eq!(change::<Stock<u32>, Stock<u64>>(), Ok(()));
            assert_says(change::<Stock<u32>, Stock<i32>>(), "`Stock::Add` was an unsigned");
        })*};
    }
    check! {
        "String" as String: |sku| sku.starts_with("SKU-") && sku.len() == 10, "a SKU begins with `SKU-`";
        "String" as String: |code| code == "EUR" || code == "USD", "expected EUR or USD";
        "String" as String: |code| code.len() == 3 && code.bytes().all(|it| it.is_ascii_uppercase()), "invalid";
        "String" as String: |hash| hash.len() == 40 && hash.bytes().all(|it| it.is_ascii_hexdigit()), "invalid";
        "String" as String: |version| version.split('.').count() == 3, "invalid";
        "u16" as u16: |port| port >= 1_024, "invalid";
    }
}

#[test]
fn variants_with_equal_field_names_keep_their_own_types() {
    #[derive(Deserialize)]
    enum Twins<T> {
        First { value: u32 },
        Second { value: T },
    }
    assert_says(change::<Twins<u32>, Twins<i32>>(), "`Twins::Second`");
}

#[test]
fn types_that_need_a_self_describing_format_are_named() {
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Tagged {
        Note { text: String },
    }
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "type", content = "content")]
    enum Adjacent {
        Note(u8),
    }
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Untagged {
        Number(u64),
    }
    #[derive(Deserialize)]
    struct Flat {
        #[serde(flatten)]
        rest: Account,
    }
    #[derive(Deserialize)]
    struct Holder<T> {
        id: u64,
        items: BTreeMap<u64, (NonZeroU8, Option<T>)>,
    }
    fn readable<T: DeserializeOwned>() -> Result<(), String> {
        Shape::of::<Holder<T>>().check_readable()
    }
    assert_eq!(readable::<Order>(), Ok(()));
    for refused in [readable::<Tagged>(), readable::<Untagged>(), readable::<Flat>()] {
        assert_says(refused, "the field `items` of `Holder` uses");
    }
    assert_says(readable::<Adjacent>(), "the field `content` of `Adjacent` uses `#[serde(..)]`");
    let bytes = postcard::to_allocvec(&Adjacent::Note(1)).expect("it can be written");
    assert!(postcard::from_bytes::<Adjacent>(&bytes).is_err(), "postcard really cannot read it");
}

#[test]
fn attributes_that_act_on_one_side_only_are_found_in_a_value() {
    #[derive(Default, Serialize, Deserialize)]
    struct Sparse {
        #[serde(skip_serializing_if = "Option::is_none")]
        owner: Option<u8>,
    }
    #[derive(Default, Serialize, Deserialize)]
    struct Unwritten {
        id: u8,
        #[serde(skip_serializing)]
        secret: u8,
    }
    #[derive(Serialize, Deserialize)]
    enum Shifted {
        Put(Vec<Sparse>),
        Unread {
            #[serde(skip_deserializing)]
            total: u8,
        },
        #[serde(skip)]
        Local,
        Touch,
        Delete,
    }
    fn check<T: Serialize + DeserializeOwned>(value: T) -> Result<(), String> {
        check_written(&value, &[Shape::of::<T>()])
    }
    assert_eq!(check(Shifted::Put(Vec::from([Sparse { owner: Some(1) }]))), Ok(()));
    assert_says(
        check(Shifted::Put(Vec::from([Sparse::default()]))),
        "the field `owner` of `Sparse` is left out",
    );
    assert_says(
        check(Unwritten::default()),
        "the field `secret` of `Unwritten` is only written or only read",
    );
    assert_says(check(Shifted::Unread { total: 0 }), "the field `total` of `Shifted::Unread`");
    assert_says(check(Shifted::Touch), "`Shifted::Touch` is not read under the number");
    assert_says(check(Shifted::Delete), "`Shifted::Delete` is not read under the number");
}

/// Shapes are stored, so their encoding is a format: see `docs/reference/formats.md`.
#[test]
fn the_bytes_of_a_shape_do_not_change() {
    let bytes = postcard::to_allocvec(&Shape::of::<Account>()).expect("it can be written");
    assert_eq!(bytes, b"\x02\x0f\x07Account\x02\x01\x07paid_in\x01\x01\x08paid_out\x01\x05\x00\x00");
}

#[test]
fn a_damaged_shape_causes_no_panic() {
    let (own, bytes) = (
        Shape::of::<Vec<Order>>(),
        postcard::to_allocvec(&Shape::of::<Vec<Order>>()).expect("it can be written"),
    );
    let mut refused = 0;
    for (place, byte) in (0..bytes.len()).flat_map(|place| (0..20).map(move |byte| (place, byte))) {
        let mut damaged = bytes.clone();
        damaged[place] = byte;
        if let Ok(stored) = postcard::from_bytes::<Shape>(&damaged) {
            refused +=
                u32::from(own.check_compatible(&stored).is_err() | stored.check_compatible(&own).is_err());
        }
    }
    assert!(refused > 0);
}
