//! Datagrams that stay on their way until a fault lets them go.

use std::collections::VecDeque;

use super::{Network, Packet};
use crate::counts::Tally;

/// So many datagrams are held at most. Then the oldest one is lost.
const HELD_MAX: usize = 256;

/// What becomes of the datagrams that are sent now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Catch {
    /// They are held back.
    Hold,
    /// They arrive, and copies are held back.
    Copy,
}

/// The datagrams that are held back.
#[derive(Clone, Debug, Default)]
pub(super) struct Held {
    catch: Option<Catch>,
    /// Counts the catches. The datagrams of one of them arrive together.
    catches: u32,
    /// Each with its catch, the oldest first.
    packets: VecDeque<(u32, u32)>,
}

impl Network {
    /// Holds back all that is sent from now on, or nothing more.
    pub(crate) fn catch(&mut self, catch: Option<Catch>) {
        (self.held.catch, self.held.catches) = (catch, self.held.catches + u32::from(catch.is_some()));
    }

    /// A datagram is about to be planned. Returns whether it is held back instead.
    pub(super) fn is_caught(&mut self, id: u32) -> bool {
        let Some(catch) = self.held.catch else { return false };
        let held = match catch {
            Catch::Hold => id,
            Catch::Copy => {
                let copy = Packet { duplicate: true, ..self.packets[id as usize].clone() };
                let bytes = copy.bytes.clone();
                self.store(copy, &bytes)
            }
        };
        self.packets[held as usize].held = Some(Tally::BurstAfterHold);
        self.held.packets.push_back((held, self.held.catches));
        if self.held.packets.len() > HELD_MAX {
            self.free.extend(self.held.packets.pop_front().map(|(oldest, _)| oldest));
        }
        catch == Catch::Hold
    }

    /// The held datagrams for a node, the oldest first. Each bit of `spared` keeps every 32nd catch back.
    pub(crate) fn let_go(&mut self, node: usize, spared: u64) -> Vec<u32> {
        let mut going = Vec::new();
        self.held.packets.retain(|(id, catch)| {
            let goes = usize::from(self.packets[*id as usize].to) == node && spared >> (catch % 32) & 1 == 0;
            going.extend(goes.then_some(*id));
            !goes
        });
        going
    }
}
