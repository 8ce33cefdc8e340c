//! A snapshot that is too long is written once, and its node says that it is too long.

use raft_core::{Advice, Index};
use raft_sim_oracles::failure::Breach;

use super::waste::wasted;
use crate::cluster::{ByNode, Scene};
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;

/// The snapshots that were too long.
#[derive(Clone, Debug, Default)]
pub(crate) struct LongSnapshots {
    /// The last index of such a snapshot, unless the host has asked for another one since.
    too_long: ByNode<Option<Index>>,
}

impl LongSnapshots {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        _: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        match fact {
            Fact::Started { node, .. } | Fact::SnapshotAsked { node } => self.too_long[node] = None,
            Fact::LimitRaised => *self = LongSnapshots::default(),
            // A checkpoint has no content.
            Fact::SnapshotBegun { node, last, length: 1.., .. }
                if self.too_long[node] == Some(last.index) =>
            {
                let what = format!("n{} writes its snapshot of {last} again, which was too long", node + 1);
                return Err(wasted(what));
            }
            Fact::SnapshotTooLong { node, last } => self.check_said(scene, node, last)?,
            _ => {}
        }
        Ok(())
    }

    /// A node has written a snapshot that is too long.
    fn check_said(&mut self, scene: Scene<'_>, node: usize, last: Index) -> Result<(), Breach> {
        let Some(running) = scene.cluster.nodes[node].running() else { return Ok(()) };
        self.too_long[node] = Some(last);
        let is_said = |advice| {
            matches!(advice, Advice::StateTooLong { .. }) || running.replica.raft().leader().is_none()
        };
        if running.replica.advice().is_some_and(is_said) {
            return Ok(());
        }
        Err(wasted(format!("the snapshot of n{} is too long, and it does not say so", node + 1)))
    }
}
