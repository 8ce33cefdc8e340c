//! A model of one TCP flow that always has data: CUBIC (RFC 9438) with pacing, and with each loss known after one round trip. It
//! shares no code with the links.
#![allow(clippy::float_arithmetic, reason = "it is written as in the RFC, and is no part of a node")]

use std::collections::VecDeque;

use crate::path::{Line, MILLI, Path, SECOND};

const SEGMENT_BYTES: usize = 1_472;
const BETA: f64 = 0.7;
const C: f64 = 0.4;

#[derive(Default)]
pub(crate) struct Tcp {
    /// Bytes that have arrived.
    pub(crate) delivered: u64,
    /// In segments; 0 before the first step.
    window: f64,
    /// The window before the last loss; none in the slow start.
    top: Option<f64>,
    reno: f64,
    cut_at: u64,
    round_trip: u64,
    next_at: u64,
    /// When the fate of each segment is known, when it was sent, and whether it has arrived.
    flight: VecDeque<(u64, u64, bool)>,
}

impl Tcp {
    pub(crate) fn step(&mut self, path: Path, now: u64, line: &mut Line) {
        if self.round_trip == 0 {
            (self.window, self.round_trip) = (10.0, path.round_trip_ms * MILLI);
        }
        while let Some((_, sent, has_arrived)) = self.flight.front().copied().filter(|(at, ..)| *at <= now) {
            self.flight.pop_front();
            if has_arrived {
                (self.delivered, self.round_trip) = (self.delivered + SEGMENT_BYTES as u64, now - sent);
                self.grow(now);
            } else if sent > self.cut_at {
                (self.top, self.cut_at, self.window) =
                    (Some(self.window), now, (BETA * self.window).max(2.0));
                self.reno = self.window;
            }
        }
        while self.next_at <= now && (self.flight.len() as f64) < self.window {
            let left = line.pass(path, now, SEGMENT_BYTES);
            let known = left.unwrap_or(now + line.wait(now)) + path.round_trip_ms * MILLI;
            self.flight.push_back((known, now, left.is_some()));
            let gain = if self.top.is_some() { 1.2 } else { 2.0 };
            self.next_at =
                self.next_at.max(now - MILLI) + (self.round_trip as f64 / self.window / gain) as u64;
        }
    }

    fn grow(&mut self, now: u64) {
        let Some(top) = self.top else {
            self.window += 1.0;
            return;
        };
        let (time, k) =
            ((now + self.round_trip - self.cut_at) as f64 / SECOND as f64, (top * (1.0 - BETA) / C).cbrt());
        self.reno += 3.0 * (1.0 - BETA) / (1.0 + BETA) / self.window;
        let target = (C * (time - k).powi(3) + top).max(self.reno).clamp(self.window, 1.5 * self.window);
        self.window += (target - self.window) / self.window;
    }
}
