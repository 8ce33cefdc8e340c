//! A leader that still reaches a majority stays in its term while one voter does not hear it, and that voter follows again afterwards.

use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::Scene;
use crate::cluster::phase::BadLink;
use crate::schedule::nodes_of;

/// The voter follows again within this many election timeouts after the mending: it must hear one heartbeat.
pub(crate) const RETURN_TIMEOUTS: u64 = 2;

/// What a bad link does to the run.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Verdict {
    Lasts,
    /// It is mended now.
    Mended(BadLink),
    /// The leader stayed.
    Over,
    /// The leadership ended, and a node is to blame whose disk was found damaged.
    Excused,
}

/// Checks that the leader stays.
pub(crate) fn check_bad_link(scene: Scene<'_>, members: u16, bad: BadLink) -> Result<Verdict, Breach> {
    let BadLink { voter, leadership, mended_at, is_mended, until } = bad;
    if scene.env.now >= mended_at && !is_mended {
        let timeout = scene.longest_timeout();
        // While the cluster is quiet, this is looked at rarely. The voter has its time from the mending on.
        let is_late = scene.env.now > mended_at + timeout;
        let until = if is_late { scene.env.now + RETURN_TIMEOUTS * timeout } else { until };
        return Ok(Verdict::Mended(BadLink { is_mended: true, until, ..bad }));
    }
    let followers = if scene.env.now >= until { members } else { members & !(1 << voter) };
    if scene.leadership(followers) == Some(leadership) {
        return Ok(if scene.env.now >= until { Verdict::Over } else { Verdict::Lasts });
    }
    if nodes_of(members).any(|node| scene.is_under_repair(node)) {
        return Ok(Verdict::Excused);
    }
    let (leader, term, state) = (leadership.leader + 1, leadership.term, scene.state_of(members));
    let what =
        format!("n{leader} led in {term}, and only n{} did not hear it for a while: {state}", voter + 1);
    Err(Breach::new(FailureKind::Liveness, "partial-partition", what).at(leadership.leader))
}
