//! A host keeps a flight recording during the chaos, begins new files at any moment, and replays each file that is over.

use raft_core::replica::recording::Head;
use raft_sim_oracles::failure::Breach;

use super::{Fact, Hooks, Host};
use crate::cluster::node::Recording;

/// A file covers between so many events of the run.
const EVENTS: (u64, u64) = (32, 2_048);

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// A process has no action left.
    #[inline]
    pub(super) fn follow_recording(&mut self, node: usize) -> Result<(), Breach> {
        if self.env.setup.recorded >> node & 1 == 1 { self.record(node) } else { Ok(()) }
    }

    #[cold]
    fn record(&mut self, node: usize) -> Result<(), Breach> {
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        let has_begun = match running.recording {
            Recording::Ended => return self.finish_recording(node),
            _ if self.env.is_closing() => return self.finish_recording(node),
            Recording::Until(event) => event <= self.env.events && running.replica.begin_anew(),
            Recording::Off => {
                let (member, boot) = (self.cluster.members[node], running.replica.raft().boot());
                let (program, version, build, number, clock_began_us) = Default::default();
                let head = Head { program, version, build, member, boot, number, clock_began_us };
                running.work.is_none() && running.replica.record(head)
            }
        };
        if !has_begun {
            return Ok(());
        }
        let events = self.env.choices.log_uniform(self.env.drill_stream, EVENTS.0, EVENTS.1);
        running.recording = Recording::Until(self.env.events + events);
        self.replay_recordings(node, 1)
    }

    /// Ends the recording of a process, if there is one.
    pub(super) fn finish_recording(&mut self, node: usize) -> Result<(), Breach> {
        let running = self.cluster.nodes[node].running_mut();
        let Some(running) = running.filter(|running| running.recording != Recording::Off) else {
            return Ok(());
        };
        running.end_recording();
        running.recording = Recording::Off;
        self.replay_recordings(node, 0)
    }

    fn replay_recordings(&mut self, node: usize, open: usize) -> Result<(), Breach> {
        let running = self.cluster.nodes[node].running();
        for mut file in running.map(|running| running.replica.take_recordings(open)).unwrap_or_default() {
            let tape = F::spoil_recording(self, &mut file);
            self.tell(Fact::Replayed { node, tape, replay: &self.program.replay(&file) })?;
        }
        Ok(())
    }
}
