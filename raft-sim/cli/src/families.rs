//! The faults of a run or a hunt in a few lines, one for each family.

use raft_sim_world::counts::Tally::{self, *};

use super::layout::{amount, item};

/// A figure: the effects that add up to it, and its words. The plural ending is in brackets.
type Figure = (&'static [Tally], &'static str);

const LOST: &[Tally] = &[DroppedLoss, DroppedHandover, DroppedNoise, DroppedQueue];
const PARTITIONED: &[Tally] = &[
    DroppedIsolate,
    DroppedHalves,
    DroppedOneWay,
    DroppedBridge,
    DroppedRing,
    DroppedLeader,
    DroppedKind,
    DroppedOvertake,
    DroppedUnheard,
    DroppedBadLink,
    DroppedForEver,
];

const FAMILIES: [(&str, &[Figure]); 5] = [
    (
        "network",
        &[
            (LOST, "datagram[s] lost"),
            (PARTITIONED, "partitioned"),
            (&[DuplicateDelivered], "duplicated"),
            (&[Reordered], "reordered"),
        ],
    ),
    (
        "crashes",
        &[(&[Kill], "process[es] killed"), (&[PowerLoss], "power loss[es]"), (&[Restarts], "restart[s]")],
    ),
    (
        "disks",
        &[
            (&[TornRead], "torn write[s]"),
            (&[SyncErrors, WriteErrors, DiskFull, ReadErrors, ReadErrorsAtStart], "I/O error[s]"),
            (&[Rot, RotUnnoticed], "corrupt sector[s]"),
            (&[SetBacks], "rollback[s]"),
        ],
    ),
    (
        "time",
        &[
            (&[ClockJumps, ClocksSetBack], "clock jump[s]"),
            (&[SlowClocks], "slow clock[s]"),
            (&[Pauses], "process pause[s]"),
            (&[SlowNodes], "slow node[s]"),
        ],
    ),
    (
        "operator",
        &[
            (&[ChangesDone], "membership change[s]"),
            (&[HandoversDone], "leadership transfer[s]"),
            (&[Upgrades], "upgrade[s]"),
        ],
    ),
];

/// The lines for an overview. `times` says how often an effect happened.
pub(crate) fn lines(times: impl Fn(Tally) -> u64) -> Vec<String> {
    let words = |(effects, words): &Figure| {
        let sum = effects.iter().fold(0_u64, |sum, effect| sum.saturating_add(times(*effect)));
        let words = if sum == 1 {
            words.replace("[s]", "").replace("[es]", "")
        } else {
            words.replace(['[', ']'], "")
        };
        (sum > 0).then(|| format!("{} {words}", amount(sum)))
    };
    let line = |(place, (family, figures)): (usize, &(&str, &[Figure]))| {
        let figures: Vec<String> = figures.iter().filter_map(words).collect();
        let figures = if figures.is_empty() { "none".to_owned() } else { figures.join(", ") };
        item(if place == 0 { "faults" } else { "" }, &format!("{family:<9} {figures}"))
    };
    FAMILIES.iter().enumerate().map(line).collect()
}
