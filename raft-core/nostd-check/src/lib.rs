//! Builds only while raft-core, raft-node and all that they depend on do without std.
//!
//! std brings a panic handler. This crate has its own, and two are an error (E0152, "duplicate lang item
//! `panic_impl`"), whoever pulled std in.
#![no_std]

use core::panic::PanicInfo;

use linked_list_allocator::LockedHeap;
use raft_core::wire::WireConfig;

#[global_allocator]
static HEAP: LockedHeap = LockedHeap::empty();

#[panic_handler]
fn panic(_: &PanicInfo<'_>) -> ! {
    loop {
        core::hint::spin_loop();
    }
}

/// Keeps both linked.
#[must_use]
pub fn used() -> (WireConfig, raft_node::Limits) {
    (WireConfig::default(), raft_node::Limits::default())
}
