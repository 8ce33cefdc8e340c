//! Reads a walk from a fuzzer's bytes.
//!
//! ```text
//! 0          4        8        12
//! | settings | step   | step   | ...      step: | what | inputs | random numbers (2 bytes) |
//! ```
//!
//! `what` selects one step, or a phrase of up to five. A changed byte after the settings leaves all earlier steps as they were.

use super::Move::*;
use super::Place::{Any, Focus, Leader};
use super::phrases::{PHRASES, Phrase};
use super::{STEPS_MAX, Step, Walk};
use crate::dice::Dice;

/// The steps that seeds place by themselves. A flood is left out, because a fuzzer needs quick runs.
const FURTHER: [Phrase; 6] = [
    &[(Weather, Any)],
    &[(Weather, Leader)],
    &[(Calm, Focus)],
    &[(Join, Leader)],
    &[(Refound, Focus)],
    &[(Outage, Leader), (Calm, Focus)],
];

impl Walk {
    /// Any bytes are a walk. It ends by healing all faults, after which the cluster must serve and pass a checkup.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Walk {
        let mut words = bytes.as_chunks::<4>().0.iter();
        let settings = Dice(u64::from(words.next().map_or(0, |word| u32::from_le_bytes(*word))) << 16);
        let steps = words.flat_map(|&[what, inputs, low, high]| {
            let place = usize::from(what) % (PHRASES.len() + FURTHER.len());
            let phrase =
                PHRASES.get(place).map_or_else(|| FURTHER[place - PHRASES.len()], |(.., phrase)| phrase);
            let inputs = (inputs >= 192).then_some(u64::from(inputs % 16));
            let mut dice = Dice(u64::from(u16::from_le_bytes([low, high])) << 16);
            phrase.iter().map(move |&(what, at)| Step { inputs, ..Step::new(what, at, &mut dice) })
        });
        let steps = steps
            .take(STEPS_MAX - 1)
            .chain([Step::new(Checkup, Any, &mut Dice(bytes.len() as u64 / 4))])
            .collect();
        Walk::new(settings, steps)
    }
}
