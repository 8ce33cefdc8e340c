//! Hosts read their files again, and have the damaged ones replaced.

use raft_core::journal::Directory;
use raft_core::replica::Scrubber;
use raft_core::{Instant, Span};
use raft_sim_oracles::failure::Breach;

use super::{Hooks, Host};
use crate::cluster::node::{SCRUB_BYTES_PER_SECOND, Scrubbing};
use crate::disk_ops::Unreadable;
use crate::env::Event;
use crate::rules::fact::Fact;

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// A process has started. Its scrubber goes by the time of the world.
    pub(super) fn begin_scrubbing(&mut self, node: usize) {
        let (now, generation) = (self.env.now, self.env.machines[node].generation);
        let running = self.cluster.nodes[node].running_mut();
        let Some((pause, running)) = self.env.setup.scrub_pause.zip(running) else { return };
        let mut scrubber = Scrubber::new(Instant(now));
        scrubber.set_pace(Instant(now), SCRUB_BYTES_PER_SECOND, Span(pause));
        running.scrubbing = Some(Box::new(Scrubbing { scrubber, job: None }));
        self.env.plan(now + pause, Event::Scrub { node: node as u8, generation });
    }

    /// A job is due, or ends. It reads the disk as it is at its end, so its file may be gone.
    pub(super) fn scrub(&mut self, node: usize, generation: u32) -> Result<(), Breach> {
        if !self.env.is_op_over(node, generation) {
            return Ok(());
        }
        self.env.count_event(self.env.present, 0);
        let (now, reads) = (Instant(self.env.now), self.env.reads_left(node));
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        let Some(Scrubbing { scrubber, job }) = running.scrubbing.as_deref_mut() else { return Ok(()) };
        let disk = Unreadable::after(&self.env.machines[node].disk, reads);
        let scrubbed =
            job.take().map(|job| job.run(&mut |file, offset, bytes| disk.read(file, offset, bytes)));
        let damaged = scrubbed.and_then(|scrubbed| running.replica.finish_scrub(scrubber, now, scrubbed));
        damaged.iter().for_each(|damaged| running.replica.repair(damaged));
        *job = running.replica.poll_scrub(scrubber, now);
        let has_failed = disk.has_failed();
        let next = scrubber.next_tick().map_or_else(|| self.env.disk_time(node, true, 0), |due| due.0);
        self.env.plan(next, self.env.present);
        if let Some(damaged) = damaged {
            running.has_found_damage = true;
            self.tell(Fact::FoundDamage { node, damaged: &damaged, has_failed })?;
        }
        self.drain(node)
    }
}
