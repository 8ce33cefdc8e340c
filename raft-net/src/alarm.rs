//! A timer for a loop that works out its next deadline in each round.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep_until};

/// One deadline is a little different each time that it is converted from the clock of the node. Timers are no more exact than this.
const SLACK: Duration = Duration::from_micros(500);

/// Rings at the deadline or before it, so its loop must check what is due.
///
/// Under load, a deadline moves back and forth with each request. To set a timer of tokio to an earlier time wakes
/// the runtime, which takes two system calls. An alarm keeps the earliest time until it has rung.
pub(crate) struct Alarm(Pin<Box<Sleep>>);

impl Alarm {
    /// An alarm that rings at once.
    pub(crate) fn new() -> Alarm {
        Alarm(Box::pin(sleep_until(Instant::now())))
    }

    pub(crate) fn ring_by(&mut self, deadline: Instant) {
        if deadline + SLACK < self.0.deadline() || self.0.is_elapsed() {
            self.0.as_mut().reset(deadline);
        }
    }

    pub(crate) fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        self.0.as_mut().poll(context)
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use super::*;

    #[tokio::test]
    async fn the_earliest_deadline_stays_until_the_alarm_has_rung() {
        let (mut alarm, start) = (Alarm::new(), Instant::now());
        let hour = |hours: u64| start + Duration::from_secs(hours * 3_600);
        poll_fn(|context| alarm.poll(context)).await;
        for (wanted, set) in [(2, 2), (3, 2), (1, 1)] {
            alarm.ring_by(hour(wanted));
            assert_eq!(alarm.0.deadline(), hour(set));
        }
    }
}
