//! A quorum that is lost for ever. At the end of some runs all members but one lose their machines, and the operator founds the cluster
//! anew from what the one has, in a new epoch ([`found_anew`]). It must go on alone. Then the others come back from the dead. Among
//! themselves they have a majority, but they must not go on: each of them reaches the one, learns that its epoch is over, and stops.
//!
//! In a run whose members change, the operator gives some of the lost nodes empty disks and makes them voters of the new epoch. Processes
//! crash and machines lose power meanwhile, clients write, and the others come back in the middle of it.

use raft_sim_oracles::failure::Breach;

use super::{STAY_TIMEOUTS, stay};
use crate::cluster::phase::{Leadership, LostQuorum, Stage};
use crate::env::Crash;
use crate::exemptions::Exemption;
use crate::replicas::faults::Host;
use crate::replicas::faults::operator::REGROWTH;
use crate::replicas::faults::{founding, operator};
use crate::rules::fact::Fact;
use crate::rules::replica::epoch::{have_stopped, not_founded};
use crate::schedule::{Change, nodes_of};

/// While the cluster grows again, a process of it ends at one look in so many, and the others come back at another one.
const DISTURBED: u64 = 32;

/// The core had nothing to do for a while. Returns the stage of the liveness phase that follows, if this run loses its quorum.
///
/// # Errors
/// A member of the old epoch goes on.
pub(super) fn lose_quorum(
    host: &mut Host<'_, '_>,
    members: u16,
    leadership: Leadership,
) -> Result<Option<Stage>, Breach> {
    let Some(known @ LostQuorum { lost, back, .. }) = host.cluster().lost_quorum else {
        let Some(left) = draw_survivor(host, members, leadership.leader) else { return Ok(None) };
        found_anew(host, members, left)?;
        return Ok(Some(Stage::Asking { deadline: host.scene().bound() }));
    };
    let Some(back) = back else {
        hide_founder(host, members, known);
        bring_back(host, known);
        return Ok(Some(stay(host, leadership)));
    };
    // A member recovers, asks the others, and writes what it has learned.
    let until = back + STAY_TIMEOUTS * host.scene().longest_timeout() + 3 * host.scene().cycle();
    Ok((!have_stopped(host.scene(), lost, until)?).then_some(Stage::Staying { until, leadership }))
}

/// The lost members start from their old disks.
fn bring_back(host: &mut Host<'_, '_>, known: LostQuorum) {
    host.note_lost_quorum(LostQuorum { back: Some(host.env.now), ..known });
    let asks_first = host.config(0).raft.recall_timeout.0 > 0;
    if !asks_first || host.env.round_trip() > host.env.setup.settings.election_timeout {
        host.note(Fact::Beyond { exemption: Exemption::TwoEpochs });
    }
    nodes_of(known.lost).for_each(|node| host.bring_up(node));
}

/// If the new epoch has other members than its founder, only they reach the lost ones. Those know them by their earlier disks.
fn hide_founder(host: &mut Host<'_, '_>, members: u16, LostQuorum { lost, founder, .. }: LostQuorum) {
    if members.count_ones() <= 1 {
        return;
    }
    host.env.counts.hit("lost members that came back and did not reach the founder");
    for node in nodes_of(lost) {
        host.env.network.sever(node, founder);
        host.env.network.sever(founder, node);
    }
}

/// Some of the lost nodes get empty disks, and the operator wants them as voters.
fn grow_again(host: &mut Host<'_, '_>, left: usize, lost: u16) -> Result<(), Breach> {
    let most = host.env.choices.below(host.env.fault_stream, u64::from(lost.count_ones()) + 1);
    let renewed = nodes_of(lost).take(most as usize).fold(0, |mask, node| mask | 1u16 << node);
    if renewed == 0 || !host.env.has_changes {
        return Ok(());
    }
    for node in nodes_of(renewed) {
        host.replace_disk(node);
        host.bring_up(node);
    }
    if let Some(known) = host.cluster().lost_quorum {
        host.note_lost_quorum(LostQuorum { lost: known.lost & !renewed, ..known });
    }
    host.env.counts.hit("clusters that were founded anew and took further members");
    let change = Change::To { voters: 1 << left | renewed, learners: 0 };
    host.env.counts.hit("voters added to the healed core");
    operator::order_change(host, REGROWTH, change, u64::MAX)
}

/// While the cluster of the new epoch grows, its processes end, until the lost members are back.
pub(super) fn disturb_regrowth(host: &mut Host<'_, '_>, members: u16) -> Result<(), Breach> {
    let growing = host.faults.operator.wants(REGROWTH);
    let Some(lost) = host.cluster().lost_quorum.filter(|lost| growing && lost.back.is_none()) else {
        return Ok(());
    };
    let all: Vec<usize> = nodes_of(members).collect();
    let are_there = all.iter().all(|node| host.cluster().nodes[*node].running().is_some());
    match host.env.choices.below(host.env.fault_stream, DISTURBED) {
        0 => {
            // Those who come back may find nobody who tells them that their epoch is over.
            if !are_there {
                host.note(Fact::Beyond { exemption: Exemption::TwoEpochs });
            }
            bring_back(host, lost);
        }
        1 => {
            let node = host.env.choices.pick(host.env.fault_stream, &all);
            host.crash(node, Crash::Drawn)?;
        }
        _ => {}
    }
    Ok(())
}

/// The member that is left, if the run loses its quorum. Its disk is intact and has all entries, because this stage excuses no lost write.
fn draw_survivor(host: &mut Host<'_, '_>, members: u16, leader: usize) -> Option<usize> {
    // Without the rollback check, those who come back may elect a leader before they ask anybody.
    let is_careful = host.config(0).raft.recall_timeout.0 == 0 && !host.env.setup.is_reckless;
    if !host.env.setup.loses_quorum || is_careful {
        return None;
    }
    // Even without clients, the expiry of a session or a wake-up can add an entry.
    let has_all = |node: &usize| host.scene().end_of(*node) == host.scene().end_of(leader);
    let whole: Vec<usize> =
        nodes_of(members).filter(has_all).filter(|node| !host.cluster().nodes[*node].damaged).collect();
    let which = host.env.choices.below(host.env.fault_stream, whole.len().max(1) as u64);
    whole.get(which as usize).copied()
}

/// One member is left, and the cluster goes on with what it has.
fn found_anew(host: &mut Host<'_, '_>, members: u16, left: usize) -> Result<(), Breach> {
    let lost = members & !(1 << left);
    for node in nodes_of(members) {
        host.env.machines[node].condition.abandoned = node != left;
        host.crash(node, Crash::Kill { down: None })?;
    }
    let anew = founding::found_on(host, left, false).ok_or_else(|| not_founded(left))?;
    host.note_lost_quorum(LostQuorum { epoch: anew.epoch, lost, founder: left, back: None });
    host.clients.close_again(1);
    grow_again(host, left, lost)
}
