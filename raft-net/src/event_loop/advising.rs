//! When the core's advice is logged. A round trip near its limit makes advice come and go, and the log must not fill with it.

use std::mem::{Discriminant, discriminant};

use raft_core::{Advice, Instant, Span};

use crate::clock::is_due;

/// The shortest time between two looks at the advice.
const LOOK_EVERY: Span = Span::from_millis(250);
/// Advice of a kind is news again after it was absent for so long.
const FORGET_AFTER: Span = Span::from_millis(60_000);

/// The advice that was logged lately.
#[derive(Default)]
pub(super) struct Advising {
    look_at: Instant,
    /// Each kind once, with the time when it was last seen.
    seen: Vec<(Discriminant<Advice>, Instant)>,
}

impl Advising {
    /// Looks at the advice if that is due. Returns it if its kind is news.
    pub(super) fn poll_news(
        &mut self,
        now: Instant,
        look: impl FnOnce() -> Option<Advice>,
    ) -> Option<Advice> {
        if !is_due(&mut self.look_at, now, LOOK_EVERY) {
            return None;
        }
        let advice = look()?;
        let kind = discriminant(&advice);
        let is_known = self.seen.iter().any(|(seen, at)| *seen == kind && now.since(*at) < FORGET_AFTER);
        self.seen.retain(|(seen, _)| *seen != kind);
        self.seen.push((kind, now));
        (!is_known).then_some(advice)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_is_news_once_and_again_after_a_long_absence() {
        let mut advising = Advising::default();
        let mut is_news =
            |second: u64, advice| advising.poll_news(Instant(second * 1_000_000), || advice).is_some();
        let advice = Some(Advice::TooManyMembers);
        assert!(!is_news(0, None));
        assert!(is_news(1, advice));
        assert!(
            (2..200).all(|second| !is_news(second, advice.filter(|_| second % 2 == 1))),
            "it comes and goes"
        );
        assert!(is_news(260, advice));
    }
}
