//! What the simulator adds to the state of a machine. It comes first in each snapshot:
//!
//! ```text
//! difference (8 bytes), length of the ballast and a flag for the timer (4 bytes), [ timer ], ballast
//! ```

use bytes::Bytes;
use raft_core::snapshot::{Sink, Source, SourceError};

use super::timer::Timer;
use crate::swarm::STATE_BYTES_MAX;

const HAS_TIMER: u32 = 1 << 31;

#[derive(Clone, Debug, Default)]
pub(crate) struct Head {
    /// The padding of the last command. Snapshots contain it too, so that they come in all sizes.
    pub(super) ballast: Bytes,
    /// If it is not zero, the digest is wrong by this.
    pub(super) difference: u64,
    pub(super) timer: Option<Timer>,
}

impl Head {
    #[inline(never)]
    pub(super) fn write(&self, out: &mut dyn Sink) {
        let flag = if self.timer.is_some() { HAS_TIMER } else { 0 };
        out.write(&self.difference.to_le_bytes());
        out.write(&(self.ballast.len() as u32 | flag).to_le_bytes());
        self.timer.iter().for_each(|timer| out.write(timer.to_bytes().as_flattened()));
        out.write(&self.ballast);
    }

    pub(super) fn read(input: &mut dyn Source) -> Result<Head, SourceError> {
        let (mut difference, mut length, mut timer) = ([0; 8], [0; 4], [[0; 8]; 3]);
        read_exactly(input, &mut difference)?;
        read_exactly(input, &mut length)?;
        let length = u32::from_le_bytes(length);
        let (has_timer, length) = (length & HAS_TIMER != 0, length & !HAS_TIMER);
        if u64::from(length) > STATE_BYTES_MAX {
            return Err(SourceError { what: format!("{length} bytes of ballast") });
        }
        if has_timer {
            read_exactly(input, timer.as_flattened_mut())?;
        }
        let mut ballast = vec![0; length as usize];
        read_exactly(input, &mut ballast)?;
        let timer = has_timer.then(|| Timer::from_bytes(timer));
        Ok(Head { ballast: ballast.into(), difference: u64::from_le_bytes(difference), timer })
    }
}

fn read_exactly(input: &mut dyn Source, buffer: &mut [u8]) -> Result<(), SourceError> {
    if input.read(buffer)? == buffer.len() {
        Ok(())
    } else {
        Err(SourceError { what: "the snapshot ends too early".to_owned() })
    }
}
