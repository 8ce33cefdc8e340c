//! Keys and their text form: a word for the kind of key, the bytes in hex, and a checksum against typing errors.

use std::fmt;
use std::str::FromStr;

use blake2::{Blake2s256, Digest};
use snow::params::DHChoice;
use snow::resolvers::{CryptoResolver, DefaultResolver};
use snow::types::Dh;
use zeroize::{Zeroize, ZeroizeOnDrop, Zeroizing};

const KEY_BYTES: usize = 32;
const CHECKSUM_BYTES: usize = 4;

/// A member's static X25519 key. It is overwritten when it is dropped, and never printed.
#[derive(Clone)]
pub struct PrivateKey([u8; KEY_BYTES]);

/// A member's static public key. It proves to the others that a datagram comes from this member.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PublicKey([u8; KEY_BYTES]);

/// The secret that all members of a cluster share. A member does not answer a sender that lacks it.
///
/// Generate it once per cluster, and keep its text in a file that only your service can read. The value is overwritten
/// when it is dropped, and `Debug` does not print it.
///
/// # Example
/// ```
/// use raft_net::secure::{ClusterSecret, ClusterSecrets};
///
/// let text = ClusterSecret::generate()?.to_text();
/// let secret: ClusterSecret = text.parse()?;
/// let secrets = ClusterSecrets::from(secret); // for `NodeConfig::new`
/// assert_eq!(*secrets.current.to_text(), *text);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
pub struct ClusterSecret([u8; KEY_BYTES]);

/// The cluster secrets that one member knows: usually one, and two during a rotation.
///
/// To rotate the secret without downtime, complete each of these steps on every member before you begin the next step.
///
/// # Example
/// ```
/// use raft_net::secure::{ClusterSecret, ClusterSecrets};
///
/// # let old = ClusterSecret::generate()?;
/// let new = ClusterSecret::generate()?;
/// // 1. Accept the new secret.
/// let secrets = ClusterSecrets { current: old.clone(), other: Some(new.clone()) };
/// // 2. Use the new secret, and still accept the old secret.
/// let secrets = ClusterSecrets { current: new.clone(), other: Some(old) };
/// // 3. Drop the old secret.
/// let secrets = ClusterSecrets::from(new);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
pub struct ClusterSecrets {
    /// The secret of the handshakes that this member begins.
    pub current: ClusterSecret,
    /// Another secret that this member accepts in handshakes of its peers.
    pub other: Option<ClusterSecret>,
}

impl From<ClusterSecret> for ClusterSecrets {
    fn from(current: ClusterSecret) -> ClusterSecrets {
        ClusterSecrets { current, other: None }
    }
}

impl PrivateKey {
    const WORD: &'static str = "private";

    /// A new random key.
    ///
    /// # Errors
    /// The operating system has no random numbers.
    pub fn generate() -> Result<PrivateKey, getrandom::Error> {
        random_bytes().map(PrivateKey)
    }

    /// The key with these bytes.
    #[must_use]
    pub const fn from_bytes(bytes: [u8; KEY_BYTES]) -> PrivateKey {
        PrivateKey(bytes)
    }

    /// Returns the public key that corresponds to this private key.
    #[must_use]
    pub fn public(&self) -> PublicKey {
        PublicKey(public_of(&self.0))
    }

    /// The key as text. Write it only to a file that nobody else can read.
    #[must_use]
    pub fn to_text(&self) -> Zeroizing<String> {
        Zeroizing::new(to_text(PrivateKey::WORD, &self.0))
    }

    pub(crate) fn bytes(&self) -> &[u8; KEY_BYTES] {
        &self.0
    }
}

impl PublicKey {
    const WORD: &'static str = "public";

    /// The key with these bytes.
    #[must_use]
    pub const fn from_bytes(bytes: [u8; KEY_BYTES]) -> PublicKey {
        PublicKey(bytes)
    }

    /// The key's bytes.
    #[must_use]
    pub const fn as_bytes(&self) -> &[u8; KEY_BYTES] {
        &self.0
    }

    /// Whether the key has low order. Everybody can compute the shared secret of such a key and any other key.
    pub(crate) fn is_weak(&self) -> bool {
        // Each key that is parsed is checked, and a multiplication would take milliseconds in an unoptimised build.
        let mut point = self.0;
        point[KEY_BYTES - 1] &= 0x7F; // X25519 ignores this bit.
        LOW_ORDER.contains(&point)
    }
}

impl ClusterSecret {
    const WORD: &'static str = "secret";

    /// A new random secret.
    ///
    /// # Errors
    /// The operating system has no random numbers.
    pub fn generate() -> Result<ClusterSecret, getrandom::Error> {
        random_bytes().map(ClusterSecret)
    }

    /// Returns a placeholder for a cluster that uses a [transport](crate::transport) other than Noise, and so needs no
    /// secret. The placeholder is never stored in a data directory, and a node refuses to start with it on Noise.
    #[must_use]
    pub const fn none() -> ClusterSecret {
        ClusterSecret(*b"raft-net: this is not any secret")
    }

    pub(crate) fn is_none(&self) -> bool {
        self.0 == ClusterSecret::none().0
    }

    /// The secret with these bytes.
    #[must_use]
    pub const fn from_bytes(bytes: [u8; KEY_BYTES]) -> ClusterSecret {
        ClusterSecret(bytes)
    }

    /// The secret as text. Write it only to a file that nobody else can read.
    #[must_use]
    pub fn to_text(&self) -> Zeroizing<String> {
        Zeroizing::new(to_text(ClusterSecret::WORD, &self.0))
    }

    pub(crate) fn bytes(&self) -> &[u8; KEY_BYTES] {
        &self.0
    }
}

fn random_bytes() -> Result<[u8; KEY_BYTES], getrandom::Error> {
    let mut bytes = [0; KEY_BYTES];
    getrandom::fill(&mut bytes)?;
    Ok(bytes)
}

/// The coordinates of the points of order 1, 2, 4 and 8 on Curve25519 and its twist. 0 and 1 can also be spelled p and p + 1.
const LOW_ORDER: [[u8; KEY_BYTES]; 7] = [
    spelled(0x00, 0x00, 0x00),
    spelled(0x01, 0x00, 0x00),
    spelled(0xEC, 0xFF, 0x7F),
    spelled(0xED, 0xFF, 0x7F),
    spelled(0xEE, 0xFF, 0x7F),
    *b"\xE0\xEB\x7A\x7C\x3B\x41\xB8\xAE\x16\x56\xE3\xFA\xF1\x9F\xC4\x6A\xDA\x09\x8D\xEB\x9C\x32\xB1\xFD\x86\x62\x05\x16\x5F\x49\xB8\x00",
    *b"\x5F\x9C\x95\xBC\xA3\x50\x8C\x24\xB1\xD0\xB1\x55\x9C\x83\xEF\x5B\x04\x44\x5C\xC4\x58\x1C\x8E\x86\xD8\x22\x4E\xDD\xD0\x9F\x11\x57",
];

const fn spelled(first: u8, between: u8, last: u8) -> [u8; KEY_BYTES] {
    let mut bytes = [between; KEY_BYTES];
    (bytes[0], bytes[KEY_BYTES - 1]) = (first, last);
    bytes
}

fn x25519(private: &[u8; KEY_BYTES]) -> Box<dyn Dh> {
    let mut dh =
        DefaultResolver.resolve_dh(&DHChoice::Curve25519).expect("the feature `use-curve25519` is on");
    dh.set(private);
    dh
}

fn public_of(private: &[u8; KEY_BYTES]) -> [u8; KEY_BYTES] {
    let mut public = [0; KEY_BYTES];
    public.copy_from_slice(x25519(private).pubkey());
    public
}

fn checksum(word: &str, bytes: &[u8; KEY_BYTES]) -> [u8; CHECKSUM_BYTES] {
    let digest =
        Blake2s256::new().chain_update("raft-net key ").chain_update(word).chain_update(bytes).finalize();
    let mut checksum = [0; CHECKSUM_BYTES];
    checksum.copy_from_slice(&digest[..CHECKSUM_BYTES]);
    checksum
}

fn to_text(word: &str, bytes: &[u8; KEY_BYTES]) -> String {
    let digits = 2 * (KEY_BYTES + CHECKSUM_BYTES);
    let mut text = String::with_capacity(word.len() + 1 + digits);
    text.push_str(word);
    text.push('-');
    for byte in bytes.iter().chain(&checksum(word, bytes)) {
        for digit in [byte >> 4, byte & 15] {
            text.push(char::from(b"0123456789abcdef"[usize::from(digit)]));
        }
    }
    text
}

/// Why the text of a key can't be read. The error does not contain the text, since that may be a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// The text does not begin with the prefix for the expected kind of key.
    #[error("not a {expected} key: its text begins with `{expected}-`; look for the right file")]
    WrongKind {
        /// `public`, `private` or `secret`.
        expected: &'static str,
    },
    /// It is too short or too long.
    #[error("{found} hex digits where a key has {expected}; copy the complete key")]
    WrongLength {
        /// The expected number of hex digits after the prefix.
        expected: usize,
        /// Digits found.
        found: usize,
    },
    /// The character at this position after the prefix is not a hex digit.
    #[error("character {0} of the key is no hex digit; copy it again")]
    NotHex(usize),
    /// The checksum is wrong, so a digit is wrong.
    #[error("the key's checksum does not fit; copy it again")]
    BadChecksum,
    /// The public key belongs to no private key. Anybody could send datagrams in its name.
    #[error("the public key is weak (a low-order point); make a new key pair")]
    Weak,
}

fn from_text(word: &'static str, text: &str) -> Result<[u8; KEY_BYTES], KeyError> {
    let digits = text
        .trim()
        .strip_prefix(word)
        .and_then(|rest| rest.strip_prefix('-'))
        .ok_or(KeyError::WrongKind { expected: word })?;
    let expected = 2 * (KEY_BYTES + CHECKSUM_BYTES);
    if digits.len() != expected {
        return Err(KeyError::WrongLength { expected, found: digits.len() });
    }
    let mut bytes = Zeroizing::new([0; KEY_BYTES + CHECKSUM_BYTES]);
    for (place, digit) in digits.chars().enumerate() {
        let value = digit.to_digit(16).ok_or(KeyError::NotHex(place))? as u8;
        bytes[place / 2] = bytes[place / 2] << 4 | value;
    }
    let mut key = [0; KEY_BYTES];
    key.copy_from_slice(&bytes[..KEY_BYTES]);
    if bytes[KEY_BYTES..] != checksum(word, &key) {
        key.zeroize();
        return Err(KeyError::BadChecksum);
    }
    Ok(key)
}

// The derives of these traits would add a macro crate, and more of `syn`, to each user's build.
impl Zeroize for PrivateKey {
    fn zeroize(&mut self) {
        self.0.zeroize();
    }
}

impl Drop for PrivateKey {
    fn drop(&mut self) {
        self.zeroize();
    }
}

impl ZeroizeOnDrop for PrivateKey {}

impl Zeroize for ClusterSecret {
    fn zeroize(&mut self) {
        self.0.zeroize();
    }
}

impl Drop for ClusterSecret {
    fn drop(&mut self) {
        self.zeroize();
    }
}

impl ZeroizeOnDrop for ClusterSecret {}

impl FromStr for PrivateKey {
    type Err = KeyError;

    fn from_str(text: &str) -> Result<PrivateKey, KeyError> {
        from_text(PrivateKey::WORD, text).map(PrivateKey)
    }
}

impl FromStr for PublicKey {
    type Err = KeyError;

    fn from_str(text: &str) -> Result<PublicKey, KeyError> {
        let key = from_text(PublicKey::WORD, text).map(PublicKey)?;
        if key.is_weak() { Err(KeyError::Weak) } else { Ok(key) }
    }
}

impl FromStr for ClusterSecret {
    type Err = KeyError;

    fn from_str(text: &str) -> Result<ClusterSecret, KeyError> {
        from_text(ClusterSecret::WORD, text).map(ClusterSecret)
    }
}

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&to_text(PublicKey::WORD, &self.0))
    }
}

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Debug for PrivateKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PrivateKey(..)")
    }
}

impl fmt::Debug for ClusterSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClusterSecret(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_come_back_from_their_text() {
        let key = PrivateKey::generate().unwrap();
        assert_eq!(key.to_text().parse::<PrivateKey>().unwrap().bytes(), key.bytes());
        assert_eq!(key.public().to_string().parse(), Ok(key.public()));
        let secret = ClusterSecret::generate().unwrap();
        assert_eq!(
            format!("{}\n", *secret.to_text()).parse::<ClusterSecret>().unwrap().bytes(),
            secret.bytes()
        );
    }

    #[test]
    fn public_halves_agree_on_a_secret_and_are_not_weak() {
        let (one, two) = (PrivateKey::from_bytes([1; 32]), PrivateKey::from_bytes([2; 32]));
        let agree = |own: &PrivateKey, other: &PrivateKey| {
            let mut agreed = [0; KEY_BYTES];
            x25519(&own.0).dh(&other.public().0, &mut agreed).unwrap();
            agreed
        };
        assert_eq!(agree(&one, &two), agree(&two, &one));
        assert_ne!(agree(&one, &two), agree(&one, &one));
        assert!(!one.public().is_weak());
    }

    /// Clamping makes every scalar a multiple of the cofactor, so the secret with a point of low order is zero.
    #[test]
    fn a_key_is_weak_if_its_shared_secret_is_zero() {
        let dh = x25519(&[1; KEY_BYTES]);
        let mut weak = std::collections::BTreeSet::new();
        for point in LOW_ORDER {
            for (first, last) in [(0, 0), (0, 0x80), (1, 0), (2, 0x80), (0, 0x40)] {
                let (mut key, mut agreed) = (point, [0; KEY_BYTES]);
                key[0] ^= first;
                key[KEY_BYTES - 1] ^= last;
                let is_zero = dh.dh(&key, &mut agreed).is_err() || agreed == [0; KEY_BYTES];
                assert_eq!(PublicKey(key).is_weak(), is_zero, "{key:02x?}");
                weak.extend(is_zero.then_some(key));
            }
        }
        assert_eq!(weak.len(), 14);
    }

    #[test]
    fn a_wrong_text_says_what_is_wrong() {
        let text = PrivateKey::from_bytes([7; 32]).public().to_string();
        let kind = text.parse::<PrivateKey>().unwrap_err();
        assert_eq!(kind, KeyError::WrongKind { expected: "private" });
        let cut = text[..text.len() - 1].parse::<PublicKey>();
        assert_eq!(cut, Err(KeyError::WrongLength { expected: 72, found: 71 }));
        for place in "public-".len()..text.len() {
            let mut typo = text.clone().into_bytes();
            typo[place] = if typo[place] == b'0' { b'1' } else { b'0' };
            let typo = String::from_utf8(typo).unwrap();
            assert_eq!(typo.parse::<PublicKey>(), Err(KeyError::BadChecksum), "{typo}");
        }
        assert_eq!(
            text.replace("public-", "public-g")[..text.len()].parse::<PublicKey>(),
            Err(KeyError::NotHex(0))
        );
        for weak in [[0; 32], {
            let mut one = [0; 32];
            one[0] = 1;
            one
        }] {
            assert_eq!(PublicKey(weak).to_string().parse::<PublicKey>(), Err(KeyError::Weak));
        }
    }

    #[test]
    fn secrets_are_not_printed() {
        let secrets = ClusterSecrets::from(ClusterSecret::from_bytes([0xAB; 32]));
        assert_eq!(format!("{secrets:?}"), "ClusterSecrets { current: ClusterSecret(..), other: None }");
        assert_eq!(format!("{:?}", PrivateKey::from_bytes([0xAB; 32])), "PrivateKey(..)");
    }
}
