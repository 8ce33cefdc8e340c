//! How raft-kv's own clients, the nodes and the command line, use the token without ever sending it.
//!
//! An address does not tell who listens there: it may be mistyped, or have passed to another program. So each request begins with a
//! handshake on the same connection. `MAC` is HMAC-SHA256 with the token as its key, and with a different label in each step, so that no
//! value can be reflected as another.
//!
//! ```text
//! client   GET /proof, Raft-Kv-Challenge: C.MAC(C)       C is random. The MAC selects one of the node's tokens during a rotation.
//! node     200, N.MAC(C, N)                              N is random, and valid for one request at this node.
//! client   the request, Authorization: Signature N.MAC(N, method, path, conditions, request id, body)
//! ```
//!
//! A server that does not know the token never gets the request. A server that relays the handshake to a real node cannot be told from
//! a tunnel or a published port, so it gets what they get: it sees this one request and its answer, and can neither change nor repeat
//! the request. The cluster's secret is [sealed](seal) within the request that carries it.
//!
//! Other clients send `Authorization: Bearer TOKEN`.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::time::Duration;

use hyper::http::request::Parts;
use ring::aead::{self, Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, UnboundKey};
use ring::hmac;
use tokio::time::Instant;

use crate::lock::lock;

/// The route of the handshake.
pub(crate) const PROOF_PATH: &str = "/proof";
/// The header with the client's challenge.
pub(crate) const CHALLENGE: &str = "raft-kv-challenge";
/// The scheme of a signed request's `Authorization` header.
pub(crate) const SIGNATURE: &str = "Signature";
/// The beginning of a sealed text.
pub(crate) const SEALED: &str = "sealed:";

/// The headers that change what a request does.
const SIGNED_HEADERS: [&str; 3] = ["if-match", "if-none-match", "request-id"];
/// The most handshakes whose requests have not arrived. Each has a connection, and a listener has fewer connections than this.
const NONCES_MAX: usize = 4_096;
/// How long a request may arrive after its handshake.
const NONCE_LIFETIME: Duration = Duration::from_mins(1);

/// A client's side of one handshake.
pub(crate) struct Challenge<'a> {
    token: &'a str,
    random: String,
}

impl<'a> Challenge<'a> {
    pub(crate) fn new(token: &'a str) -> Result<Challenge<'a>, getrandom::Error> {
        Ok(Challenge { token, random: hex::encode(random::<16>()?) })
    }

    /// The value of the header [`CHALLENGE`].
    pub(crate) fn header(&self) -> String {
        challenge(self.token, &self.random)
    }

    /// The `Authorization` header for a request. None if `proof` does not show that the server knows the token.
    pub(crate) fn sign(self, proof: &str, head: &Parts, body: &[u8]) -> Option<String> {
        let nonce = first_part(proof);
        is_same(proof, &self::proof(self.token, &self.random, nonce))
            .then(|| format!("{SIGNATURE} {}", signature(self.token, nonce, head, body)))
    }
}

/// A node's side of the handshakes: the nonces that it has issued, and that no request has used yet.
#[derive(Debug, Default)]
pub(crate) struct Nonces(Mutex<VecDeque<(String, Instant)>>);

impl Nonces {
    /// The answer to a challenge. None if the challenge was not made with this token.
    pub(crate) fn prove(&self, token: &str, shown: &str) -> Option<String> {
        let challenge_random = first_part(shown);
        if !is_same(shown, &challenge(token, challenge_random)) {
            return None;
        }
        let nonce = hex::encode(random::<16>().ok()?);
        let mut issued = lock(&self.0);
        if issued.len() == NONCES_MAX {
            issued.pop_front();
        }
        issued.push_back((nonce.clone(), Instant::now()));
        Some(proof(token, challenge_random, &nonce))
    }

    /// Uses up the nonce of a signature. Returns whether it was still valid.
    pub(crate) fn redeem(&self, shown: &str) -> bool {
        let mut issued = lock(&self.0);
        let place = issued.iter().rposition(|(nonce, _)| nonce == first_part(shown));
        place.and_then(|place| issued.remove(place)).is_some_and(|(_, at)| at.elapsed() < NONCE_LIFETIME)
    }
}

/// Whether a signature was made with this token, for this request.
pub(crate) fn is_signed(token: &str, shown: &str, head: &Parts, body: &[u8]) -> bool {
    is_same(shown, &signature(token, first_part(shown), head, body))
}

/// What the status page sends in place of the token when it polls the members' addresses. It gives no access to keys.
pub(crate) fn page_pass(token: &str) -> String {
    hex::encode(mac(token, "status page", &[]))
}

/// Encrypts a text for those who know the token.
pub(crate) fn seal(token: &str, text: &str) -> Option<String> {
    let (nonce, mut bytes) = (random::<NONCE_LEN>().ok()?, text.as_bytes().to_vec());
    let unique = aead::Nonce::assume_unique_for_key(nonce);
    sealing_key(token)?.seal_in_place_append_tag(unique, Aad::empty(), &mut bytes).ok()?;
    Some(format!("{SEALED}{}{}", hex::encode(nonce), hex::encode(&bytes)))
}

/// The reverse of [`seal`]. None if the text was changed, or sealed with another token.
pub(crate) fn unseal(token: &str, sealed: &str) -> Option<String> {
    let mut bytes = hex::decode(sealed.strip_prefix(SEALED)?).ok()?;
    let (nonce, content) = bytes.split_first_chunk_mut::<NONCE_LEN>()?;
    let nonce = aead::Nonce::assume_unique_for_key(*nonce);
    let text = sealing_key(token)?.open_in_place(nonce, Aad::empty(), content).ok()?;
    String::from_utf8(text.to_vec()).ok()
}

/// Compares two texts in a time that depends only on their lengths.
pub(crate) fn is_same(shown: &str, expected: &str) -> bool {
    let differs = shown.bytes().zip(expected.bytes()).fold(0, |differs, (a, b)| differs | (a ^ b));
    shown.len() == expected.len() && std::hint::black_box(differs) == 0
}

fn challenge(token: &str, random: &str) -> String {
    format!("{random}.{}", hex::encode(mac(token, "challenge", &[random.as_bytes()])))
}

fn proof(token: &str, challenge: &str, nonce: &str) -> String {
    format!("{nonce}.{}", hex::encode(mac(token, "proof", &[challenge.as_bytes(), nonce.as_bytes()])))
}

fn signature(token: &str, nonce: &str, head: &Parts, body: &[u8]) -> String {
    let path = head.uri.path_and_query().map_or("", |path| path.as_str());
    let mut fields = vec![nonce.as_bytes(), head.method.as_str().as_bytes(), path.as_bytes(), body];
    for name in SIGNED_HEADERS {
        fields
            .extend(head.headers.get_all(name).iter().flat_map(|value| [name.as_bytes(), value.as_bytes()]));
    }
    format!("{nonce}.{}", hex::encode(mac(token, "request", &fields)))
}

fn sealing_key(token: &str) -> Option<LessSafeKey> {
    UnboundKey::new(&CHACHA20_POLY1305, mac(token, "sealing key", &[]).as_ref()).ok().map(LessSafeKey::new)
}

/// Each field is preceded by its length, so that no bytes can move from one field to the next.
fn mac(token: &str, label: &str, fields: &[&[u8]]) -> hmac::Tag {
    let mut context = hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, token.as_bytes()));
    for field in [b"raft-kv", label.as_bytes()].iter().chain(fields) {
        context.update(&(field.len() as u64).to_le_bytes());
        context.update(field);
    }
    context.sign()
}

fn first_part(text: &str) -> &str {
    text.split_once('.').map_or("", |(first, _)| first)
}

fn random<const BYTES: usize>() -> Result<[u8; BYTES], getrandom::Error> {
    let mut bytes = [0; BYTES];
    getrandom::fill(&mut bytes).map(|()| bytes)
}

#[cfg(test)]
mod tests {
    use hyper::Request;

    use super::*;

    const TOKEN: &str = "0123456789abcdef";
    const OTHER: &str = "fedcba9876543210";

    fn head(method: &str, path: &str, condition: &str) -> Parts {
        Request::builder()
            .method(method)
            .uri(path)
            .header("if-match", condition)
            .body(())
            .unwrap()
            .into_parts()
            .0
    }

    #[test]
    fn tokens_are_compared_whole() {
        assert!(is_same(TOKEN, TOKEN));
        for wrong in ["", "0123456789abcde", "0123456789abcdeg", "0123456789abcdef0"] {
            assert!(!is_same(wrong, TOKEN), "{wrong}");
        }
    }

    #[test]
    fn a_reflected_an_old_and_a_foreign_proof_get_no_signature() {
        let (nonces, head) = (Nonces::default(), head("GET", "/state", "*"));
        let old = nonces.prove(TOKEN, &Challenge::new(TOKEN).unwrap().header()).unwrap();
        let forgeries: [&dyn Fn(&Challenge) -> String; 4] =
            [&|sent| sent.header(), &|_| old.clone(), &|sent| proof(OTHER, &sent.random, "00"), &|_| {
                String::new()
            }];
        for forge in forgeries {
            let sent = Challenge::new(TOKEN).unwrap();
            let forged = forge(&sent);
            assert_eq!(sent.sign(&forged, &head, b""), None, "{forged}");
        }
        assert_eq!(nonces.prove(TOKEN, &Challenge::new(OTHER).unwrap().header()), None);
    }

    #[test]
    fn a_signature_is_valid_for_one_request_at_one_node() {
        let (nonces, sent) = (Nonces::default(), Challenge::new(TOKEN).unwrap());
        let proof = nonces.prove(TOKEN, &sent.header()).unwrap();
        let header = sent.sign(&proof, &head("POST", "/key", "*"), b"{}").unwrap();
        let shown = header.strip_prefix("Signature ").unwrap();
        assert!(is_signed(TOKEN, shown, &head("POST", "/key", "*"), b"{}"));
        assert!(!is_signed(TOKEN, shown, &head("POST", "/key", "*"), b"{ }"));
        for changed in [head("PUT", "/key", "*"), head("POST", "/key?a", "*"), head("POST", "/key", "1")] {
            assert!(!is_signed(TOKEN, shown, &changed, b"{}"), "{changed:?}");
        }
        assert!(!Nonces::default().redeem(shown));
        assert!(nonces.redeem(shown) && !nonces.redeem(shown));
    }

    #[test]
    fn only_the_token_opens_a_sealed_text() {
        let sealed = seal(TOKEN, "secret").unwrap();
        assert_eq!(unseal(TOKEN, &sealed).as_deref(), Some("secret"));
        assert_eq!(unseal(OTHER, &sealed), None);
        for broken in [&sealed[..sealed.len() - 1], &sealed[..sealed.len() - 2], "sealed:", "sealed:aü0", ""]
        {
            assert_eq!(unseal(TOKEN, broken), None, "{broken}");
        }
    }
}
