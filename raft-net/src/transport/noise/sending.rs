//! When errors of sending are logged. One is a lost datagram; errors that last keep a cluster from working.

use raft_core::{Instant, Span};

use crate::clock::is_due;
use crate::udp::SendReport;

/// Errors last if they go on for so long, with no longer gap.
const LASTING: Span = Span::from_millis(3_000);
/// The shortest time between two warnings of a kind.
const WARN_EVERY: Span = Span::from_millis(60_000);

/// The errors of sending that were seen lately.
#[derive(Default)]
pub(super) struct Sending {
    /// The first and the last error of the present series.
    failing: Option<(Instant, Instant)>,
    /// The same for bursts that have met a full send buffer.
    blocked: Option<(Instant, Instant)>,
    warn_of_size_at: Instant,
    warn_of_failure_at: Instant,
    warn_of_buffer_at: Instant,
}

impl Sending {
    /// Logs what went wrong with a burst, if that is news.
    pub(super) fn note(&mut self, now: Instant, report: &SendReport) {
        if report.would_block > 0
            && lasts(&mut self.blocked, now)
            && is_due(&mut self.warn_of_buffer_at, now, WARN_EVERY)
        {
            tracing::warn!(
                "the send buffer keeps filling, and datagrams are dropped; raise net.core.wmem_max, and remove dead members"
            );
        }
        let Some((address, error)) = &report.error else { return };
        tracing::debug!(%address, %error, "sending failed");
        if report.too_large > 0 && is_due(&mut self.warn_of_size_at, now, WARN_EVERY) {
            tracing::warn!(
                %address,
                setting = "datagram_bytes_max",
                "datagrams are too large for the link, so long messages never arrive; lower datagram_bytes_max to the MTU less 48"
            );
        }
        if report.failed > 0
            && lasts(&mut self.failing, now)
            && is_due(&mut self.warn_of_failure_at, now, WARN_EVERY)
        {
            tracing::warn!(%address, %error, "sending keeps failing; check the address, the route and the firewall");
        }
    }
}

/// Adds an error to a series, or begins a new one. Returns whether the series has gone on for [`LASTING`].
fn lasts(series: &mut Option<(Instant, Instant)>, now: Instant) -> bool {
    let since = series.filter(|(_, last)| now.since(*last) < LASTING).map_or(now, |(since, _)| since);
    *series = Some((since, now));
    now.since(since) >= LASTING
}
