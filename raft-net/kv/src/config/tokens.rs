//! The tokens that clients may send. During a rotation there are two, and a running node can read its file again.

use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};

use crate::files;

/// What is wrong with a file of tokens, and the cure.
type Fault = (String, &'static str);

/// Clones share the tokens, so each of them sees a reload.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tokens {
    /// None if clients need no token.
    file: Option<PathBuf>,
    accepted: Arc<RwLock<Vec<String>>>,
}

impl Tokens {
    pub(super) fn read(file: &Path) -> Result<Tokens, Fault> {
        Ok(Tokens { file: Some(file.to_owned()), accepted: Arc::new(RwLock::new(read(file)?)) })
    }

    /// Reads the file again. If it is wrong now, the tokens stay as they were.
    pub(crate) fn reload(&self) {
        match self.file().map(read) {
            Some(Ok(tokens)) => {
                tracing::info!(tokens = tokens.len(), "the token file was read again");
                *self.accepted.write().unwrap_or_else(PoisonError::into_inner) = tokens;
            }
            Some(Err((what, cure))) => tracing::error!("the tokens stay as they were: {what}; {cure}"),
            None => {}
        }
    }

    pub(crate) fn file(&self) -> Option<&Path> {
        self.file.as_deref()
    }

    /// The token that this node sends to other nodes.
    pub(crate) fn first(&self) -> Option<String> {
        self.accepted.read().unwrap_or_else(PoisonError::into_inner).first().cloned()
    }

    /// Whether a client that shows this may use the node.
    pub(crate) fn accept(&self, shown: &str) -> bool {
        let accepted = self.accepted.read().unwrap_or_else(PoisonError::into_inner);
        self.file.is_none() || accepted.iter().any(|token| is_same(shown, token))
    }
}

fn read(file: &Path) -> Result<Vec<String>, Fault> {
    let name = file.display();
    let text = files::read_text(file).map_err(|error| {
        (format!("{name} can't be read: {error}"), "write the token into it, readable by this user only")
    })?;
    let tokens: Vec<String> = files::lines(&text).map(String::from).collect();
    let is_good = |token: &String| {
        (16..=256).contains(&token.len()) && token.bytes().all(|byte| byte.is_ascii_graphic())
    };
    if tokens.len() > 2 {
        Err((format!("{name} has {} lines", tokens.len()), "write one token, or two lines during a rotation"))
    } else if tokens.is_empty() || !tokens.iter().all(is_good) {
        Err((
            format!("{name}: the token is not 16 to 256 visible ASCII characters"),
            "make one: openssl rand -hex 16",
        ))
    } else {
        Ok(tokens)
    }
}

/// Compares two texts in a time that depends only on their lengths.
fn is_same(shown: &str, token: &str) -> bool {
    let differs = shown.bytes().zip(token.bytes()).fold(0, |differs, (a, b)| differs | (a ^ b));
    shown.len() == token.len() && std::hint::black_box(differs) == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_compared_whole() {
        assert!(is_same("0123456789abcdef", "0123456789abcdef"));
        for wrong in ["", "0123456789abcde", "0123456789abcdeg", "0123456789abcdef0"] {
            assert!(!is_same(wrong, "0123456789abcdef"), "{wrong}");
        }
    }
}
