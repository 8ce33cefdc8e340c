//! What is kept only for programs of earlier releases. New code uses none of it.

/// The names that [`crate::oracle`] had in commit b2acc02.
pub(crate) mod oracle {
    #[deprecated(note = "use `Medium`")]
    pub use crate::oracle::Medium as Platter;
}
