//! The file of a flight recording is cut off, has a flipped bit, or ends in zeros.

use super::{Host, Tape};

/// One file in so many has each.
const ODDS: u64 = 16;

pub(super) fn spoil(Host { env, .. }: &mut Host<'_, '_>, file: &mut Vec<u8>) -> Tape {
    let place = env.choices.log_uniform(env.drill_stream, 1, file.len() as u64) as usize - 1;
    match env.choices.below(env.drill_stream, ODDS) {
        1 => {
            file.truncate(place);
            Tape::Cut
        }
        2 => {
            file[place] ^= 1;
            Tape::Flipped
        }
        3 => {
            file.resize(file.len() + place + 1, 0);
            Tape::Padded
        }
        _ => Tape::Whole,
    }
}
