//! The network in memory. All frames of a round for one node travel in one buffer, and none is lost.

use std::sync::atomic::Ordering::Relaxed;
use std::{iter, mem};

use crate::meter::SENT_BYTES;
use crate::settings::NODES;

#[derive(Default)]
pub struct Outbox([Vec<u8>; NODES]);

impl Outbox {
    /// Adds a frame with the bytes that `write` appends.
    pub fn push<T>(&mut self, to: usize, write: impl FnOnce(&mut Vec<u8>) -> T) -> T {
        let out = &mut self.0[to];
        out.extend_from_slice(&[0; 4]);
        let start = out.len();
        let result = write(out);
        let length = (out.len() - start) as u32;
        out[start - 4..start].copy_from_slice(&length.to_le_bytes());
        result
    }

    /// The buffers, each with its receiver.
    pub fn drain(&mut self) -> impl Iterator<Item = (usize, Vec<u8>)> {
        self.0.iter_mut().enumerate().filter(|(_, out)| !out.is_empty()).map(|(to, out)| {
            SENT_BYTES.fetch_add(out.len() as u64, Relaxed);
            (to, mem::replace(out, Vec::with_capacity(out.len())))
        })
    }
}

pub fn frames(mut buffer: &[u8]) -> impl Iterator<Item = &[u8]> {
    iter::from_fn(move || {
        let (length, rest) = buffer.split_first_chunk()?;
        let frame;
        (frame, buffer) = rest.split_at(u32::from_le_bytes(*length) as usize);
        Some(frame)
    })
}
