//! The tokens that clients may send. During a rotation there are two, and a running node can read its file again.

use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};

use tokio::sync::watch;

use crate::auth::{Nonces, is_same};
use crate::files;

/// What is wrong with a file of tokens, and the cure.
type Fault = (String, &'static str);

/// Clones share the tokens, so each of them sees a reload.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tokens {
    /// None if clients need no token.
    file: Option<PathBuf>,
    accepted: Arc<RwLock<Vec<String>>>,
    /// Signals each reload that has removed a token.
    pub(crate) revocations: watch::Sender<()>,
    /// The handshakes that are under way.
    pub(crate) nonces: Arc<Nonces>,
}

impl Tokens {
    pub(super) fn read(file: &Path) -> Result<Tokens, Fault> {
        let accepted = Arc::new(RwLock::new(read(file)?));
        Ok(Tokens { file: Some(file.to_owned()), accepted, ..Tokens::default() })
    }

    /// Reads the file again. If it is wrong now, the tokens stay as they were.
    pub(crate) fn reload(&self) {
        match self.file().map(read) {
            Some(Ok(tokens)) => {
                let (count, revokes) = (tokens.len(), self.any(|old| tokens.iter().all(|new| new != old)));
                *self.accepted.write().unwrap_or_else(PoisonError::into_inner) = tokens;
                self.revocations.send_if_modified(|()| revokes);
                tracing::info!(tokens = count, "the token file was read again");
            }
            Some(Err((what, cure))) => tracing::error!("the tokens stay as they were: {what}; {cure}"),
            None => {}
        }
    }

    pub(crate) fn file(&self) -> Option<&Path> {
        self.file.as_deref()
    }

    /// The token with which this node calls other nodes.
    pub(crate) fn first(&self) -> Option<String> {
        self.accepted.read().unwrap_or_else(PoisonError::into_inner).first().cloned()
    }

    /// Whether a client that shows this may use the node.
    pub(crate) fn accept(&self, shown: &str) -> bool {
        self.file.is_none() || self.any(|token| is_same(shown, token))
    }

    /// Whether one of the tokens passes a check.
    pub(crate) fn any(&self, check: impl Fn(&str) -> bool) -> bool {
        self.find(|token| check(token).then_some(())).is_some()
    }

    /// The first result that a function has for one of the tokens.
    pub(crate) fn find<T>(&self, attempt: impl Fn(&str) -> Option<T>) -> Option<T> {
        self.accepted.read().unwrap_or_else(PoisonError::into_inner).iter().find_map(|token| attempt(token))
    }
}

fn read(file: &Path) -> Result<Vec<String>, Fault> {
    let name = file.display();
    let text = files::read_text(file).map_err(|error| {
        (format!("{name} can't be read: {error}"), "write the token into it, readable by this user only")
    })?;
    files::check_private(file).map_err(|what| (what, files::MAKE_PRIVATE))?;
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
