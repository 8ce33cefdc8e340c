//! The source of all random decisions in a run.
//!
//! Each decision belongs to a *stream*, which has a name such as ("net", from, to). The n-th decision of a stream
//! depends only on the seed, the name and n. Adding a stream, or removing a decision from one, therefore does not
//! change the decisions of other streams. All numbers are integers.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use xxhash_rust::xxh3::xxh3_64;

/// One million. Probabilities are in parts per million, so this value means certainty.
pub const PPM: u64 = 1_000_000;

/// A stream of decisions that was opened by [`Choices::stream`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stream(u32);

/// The decisions of a run of a `Hunt` that differ from their default answer, keyed by the name of their stream (such as `net 0 1`) and by
/// their position in that stream.
///
/// An answer is what the run acts on: 1 for yes, the microseconds of a delay, the number of a candidate.
///
/// For example, `{"crash 0 0": {"14": 1}, "net 1 2": {"5": 1}}` says that the first node crashes at its 15th chance, and that the third
/// datagram from the second node to the third is lost. Nodes and decisions are counted from 0.
///
/// | stream | decides | default answer | other answers |
/// |---|---|---|---|
/// | `net FROM TO` | number 0: how slow the link is; then for each datagram its fate and its jitter | it arrives, without jitter | fates: 1 lost, 2 doubled, 3 overtaken, 4 very late, 5 again much later, 6 corrupted, 7 misdirected; all but 1 take one more decision |
/// | `crash NODE 0` | whether the node crashes before an action or disk operation; then whether it loses power, and how long it is down | no; the mean time | 1 for yes; microseconds |
/// | `disk NODE 0` | number 0: the offset of its clock; then the time of each operation, and what a power loss keeps | a write at once, a sync in the mean time | microseconds; the number of a case |
/// | `client CLIENT 0` | its operations, the nodes that it asks, its pauses | the first kind of operation, the same node, the mean pause | the number of a case; microseconds |
/// | `client-network 0 0` | the delays of answers | none | microseconds |
/// | `fault 0 0`, `wake 0 0` | what a fault picks; the order of the events after a pause | the first candidate | its number |
///
/// A case whose probability in the setup is 0 can't happen: for a crash, `crash.action_ppm` or `crash.disk_ppm` must be above 0.
pub type Decisions = BTreeMap<String, BTreeMap<u64, u64>>;

/// After so many decisions of one [`Draw`], default answers vary. A user's loop that draws until two numbers differ must end.
const PLAIN_DRAWS_MAX: u64 = 256;

/// The source of all decisions.
///
/// Every decision has a default answer: no fault, a typical delay, or the first candidate. The default applies to a
/// decision that is missing from a recording. A shrinker may
/// therefore delete any decision.
#[derive(Clone, Debug)]
pub struct Choices {
    source: Source,
    streams: Vec<Lane>,
    /// The life whose streams are opened now. Each life of a run opens its own streams.
    life: u32,
    /// The recorded decisions, if recording is on. Default answers are not recorded.
    record: Option<Decisions>,
}

#[derive(Clone, Debug)]
enum Source {
    Seeded(u64),
    Recorded(Decisions),
}

#[derive(Clone, Debug)]
struct Lane {
    /// Its name in a recording; empty if none is read or made.
    label: String,
    ordinal: u64,
    rng: ChaCha8Rng,
}

/// What a recording can say about a decision.
#[derive(Clone, Copy)]
struct Answers {
    default: u64,
    highest: u64,
}

impl Choices {
    /// Decisions from a seed.
    #[must_use]
    pub fn seeded(seed: u64) -> Choices {
        Choices::of(Source::Seeded(seed))
    }

    /// Decisions from a recording. A decision that is not in the recording has the default answer.
    #[must_use]
    pub(crate) fn recorded(decisions: Decisions) -> Choices {
        Choices::of(Source::Recorded(decisions))
    }

    fn of(source: Source) -> Choices {
        Choices { source, streams: Vec::new(), life: 0, record: None }
    }

    /// Records the decisions of the streams that are opened from now on.
    pub(crate) fn start_recording(&mut self) {
        self.record = Some(BTreeMap::new());
    }

    /// The recorded decisions, if recording is on.
    #[must_use]
    pub(crate) fn recording(&self) -> Option<&Decisions> {
        self.record.as_ref()
    }

    /// Streams that are opened from now on belong to this life, and decide differently from the streams of earlier lives. Life 0
    /// is the first one.
    pub(crate) fn begin_life(&mut self, life: u32) {
        self.life = life;
        if life > 0 {
            self.streams.clear();
        }
    }

    /// Opens a stream. A name that is opened again starts from its first decision, so open each name once.
    pub fn stream(&mut self, name: &str, a: u64, b: u64) -> Stream {
        let mut bytes = Vec::with_capacity(name.len() + 16);
        bytes.extend_from_slice(name.as_bytes());
        bytes.extend_from_slice(&a.to_le_bytes());
        bytes.extend_from_slice(&b.to_le_bytes());
        if self.life > 0 {
            bytes.extend_from_slice(&self.life.to_le_bytes());
        }
        let label = match self.life {
            _ if self.record.is_none() && !matches!(self.source, Source::Recorded(_)) => String::new(),
            0 => format!("{name} {a} {b}"),
            life => format!("{name} {a} {b} life {life}"),
        };
        let name = xxh3_64(&bytes);
        let seed = match &self.source {
            Source::Seeded(seed) => *seed,
            Source::Recorded(_) => 0,
        };
        let rng = generator(seed, name);
        let stream = u32::try_from(self.streams.len()).expect("a run has a few hundred streams");
        self.streams.push(Lane { label, ordinal: 0, rng });
        Stream(stream)
    }

    /// Opens a [`stream`](Choices::stream) for a series of draws.
    #[doc(hidden)]
    pub fn open(&mut self, name: &str, number: u64) -> Draw<'_> {
        let stream = self.stream(name, number, 0);
        Draw::new(self, stream)
    }

    /// Returns a number in `0..count`. `count` must not be 0.
    pub fn below(&mut self, stream: Stream, count: u64) -> u64 {
        self.below_or(stream, count, 0)
    }

    fn below_or(&mut self, stream: Stream, count: u64, default: u64) -> u64 {
        assert!(count > 0, "a decision has at least one answer");
        self.decide(stream, Answers { default, highest: count - 1 }, count, |draw| draw)
    }

    /// Draws one of `count` numbers, and makes an answer of it. A recording has the answer, and not the number.
    fn decide(
        &mut self,
        stream: Stream,
        answers: Answers,
        count: u64,
        answer: impl FnOnce(u64) -> u64,
    ) -> u64 {
        let lane = &mut self.streams[stream.0 as usize];
        let answer = match &mut self.source {
            // Multiply and shift: no loop, so each decision takes one number. The bias is below count / 2^64.
            Source::Seeded(_) => answer(((u128::from(lane.rng.next_u64()) * u128::from(count)) >> 64) as u64),
            Source::Recorded(decisions) => {
                let listed = decisions.get(&lane.label).and_then(|listed| listed.get(&lane.ordinal));
                listed.map_or(answers.default, |listed| answers.highest.min(*listed))
            }
        };
        if let Some(record) = self.record.as_mut().filter(|_| answer != answers.default) {
            record.entry(lane.label.clone()).or_default().insert(lane.ordinal, answer);
        }
        lane.ordinal += 1;
        answer
    }

    /// One of `low..=high`.
    pub fn between(&mut self, stream: Stream, low: u64, high: u64) -> u64 {
        low + self.below(stream, high.saturating_sub(low).saturating_add(1))
    }

    /// Returns true with a probability of `ppm` parts per million. The default answer is false, unless true is certain.
    pub fn chance(&mut self, stream: Stream, ppm: u32) -> bool {
        ppm > 0 && self.rare(stream, &[ppm]).is_some()
    }

    /// One of some cases that exclude each other, each with its probability in parts per million. The default answer is none of them, if
    /// they leave room for that. A recording counts them from 1, and can't have one whose probability is 0.
    pub(crate) fn rare(&mut self, stream: Stream, ppms: &[u32]) -> Option<usize> {
        // The cases take the highest numbers, because 0 gives the default answer.
        let answer = |draw: u64| {
            let mut reach = draw;
            let case = ppms.iter().position(|ppm| {
                reach += u64::from(*ppm);
                reach >= PPM
            });
            case.map_or(0, |case| case as u64 + 1)
        };
        let answer =
            self.decide(stream, Answers { default: answer(0), highest: ppms.len() as u64 }, PPM, answer);
        (answer as usize).checked_sub(1).filter(|case| ppms[*case] > 0)
    }

    /// One of `low..=high`, each power of two as likely as any other. `low` must not be 0.
    pub fn log_uniform(&mut self, stream: Stream, low: u64, high: u64) -> u64 {
        assert!(low > 0 && low <= high, "a range of positive numbers");
        let octaves = u64::from(high.ilog2() - low.ilog2()) + 1;
        let octave = self.below(stream, octaves);
        let from = low.max(if octave == 0 { low } else { 1 << (u64::from(low.ilog2()) + octave) });
        let to = high.min(((1u128 << (u64::from(low.ilog2()) + octave + 1)) - 1) as u64);
        self.between(stream, from.min(to), to)
    }

    /// Roughly exponential with this mean: a uniform number times a power of two that grows with probability 1/2. In a recording, the
    /// default answer is the mean.
    pub fn exponential(&mut self, stream: Stream, mean: u64) -> u64 {
        let answers = Answers { default: mean, highest: mean.saturating_mul(32) };
        // The span doubles with probability 1/2, six times at most. On average the span is four times its first length, and the
        // result is half of the span.
        self.decide(stream, answers, 1 << 32, |draw| {
            let doublings = (draw & 63).trailing_ones();
            let part = draw >> 6;
            let span = (u128::from(mean) << doublings.min(6)) / 2;
            ((span * u128::from(part)) >> 26) as u64
        })
    }

    /// One of the items.
    ///
    /// # Panics
    /// If there are none.
    pub fn pick<T: Copy>(&mut self, stream: Stream, items: &[T]) -> T {
        items[self.below(stream, items.len() as u64) as usize]
    }
}

/// The numbers of a stream.
fn generator(seed: u64, name: u64) -> ChaCha8Rng {
    let mut key = [0; 32];
    key[..8].copy_from_slice(&seed.to_le_bytes());
    let mut rng = ChaCha8Rng::from_seed(key);
    rng.set_stream(name);
    rng
}

/// The random generator that the simulator passes to your closures and clients.
///
/// Take all randomness from it, because only then can a run be replayed. Shrinking tries to replace each random number by
/// the lowest possible value, so put the simplest case first.
///
/// # Example
/// ```
/// # use raft_sim_world::choices::{Choices, Draw};
/// enum Command {
///     Deposit { account: u64, amount: u64 },
///     Close { account: u64 },
/// }
///
/// fn next_command(draw: &mut Draw<'_>) -> Command {
///     // With few accounts, the commands of different clients often conflict.
///     let account = draw.below(4);
///     match draw.below(10) {
///         0..9 => Command::Deposit { account, amount: draw.between(1, 100) },
///         _ => Command::Close { account },
///     }
/// }
/// # let mut choices = Choices::seeded(1);
/// # let stream = choices.stream("example", 0, 0);
/// # let (Command::Deposit { account, .. } | Command::Close { account }) = next_command(&mut Draw::new(&mut choices, stream));
/// # assert!(account < 4);
/// ```
#[derive(Debug)]
pub struct Draw<'a> {
    choices: &'a mut Choices,
    stream: Stream,
    /// Decisions so far.
    drawn: u64,
    now: u64,
}

impl<'a> Draw<'a> {
    /// Decisions from this stream.
    #[doc(hidden)]
    pub fn new(choices: &'a mut Choices, stream: Stream) -> Draw<'a> {
        Draw { choices, stream, drawn: 0, now: 0 }
    }

    /// The same, at a virtual time.
    #[doc(hidden)]
    pub fn at(self, now: u64) -> Draw<'a> {
        Draw { now, ..self }
    }

    /// The simulated time since the run began. This is the true time, whatever the nodes' clocks show. The times in an `Operation` use
    /// the same clock.
    #[must_use]
    pub fn now(&self) -> std::time::Duration {
        std::time::Duration::from_micros(self.now)
    }

    /// Returns a number in `0..count`. `count` must not be 0.
    pub fn below(&mut self, count: u64) -> u64 {
        self.drawn += 1;
        let varies = self.drawn > PLAIN_DRAWS_MAX && count > 0;
        let default = if varies { xxh3_64(&self.drawn.to_le_bytes()) % count } else { 0 };
        self.choices.below_or(self.stream, count, default)
    }

    /// Returns a number in `low..=high`.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high.saturating_sub(low).saturating_add(1))
    }

    /// See [`Choices::log_uniform`]. A `high` below `low` counts as `low`.
    #[doc(hidden)]
    pub fn log_uniform(&mut self, low: u64, high: u64) -> u64 {
        self.choices.log_uniform(self.stream, low, high.max(low))
    }

    /// See [`Choices::exponential`].
    pub(crate) fn exponential(&mut self, mean: u64) -> u64 {
        self.choices.exponential(self.stream, mean)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_decision_depends_on_its_name_and_number_alone() {
        let mut one = Choices::seeded(7);
        let net = one.stream("net", 0, 1);
        let alone: Vec<u64> = (0..100).map(|_| one.below(net, 1000)).collect();
        let mut two = Choices::seeded(7);
        let other = two.stream("net", 1, 0);
        let net = two.stream("net", 0, 1);
        let among: Vec<u64> = (0..100)
            .map(|_| {
                two.below(other, 10);
                two.below(net, 1000)
            })
            .collect();
        assert_eq!(alone, among);
    }

    #[test]
    fn the_numbers_are_the_same_everywhere() {
        let mut choices = Choices::seeded(42);
        let stream = choices.stream("golden", 1, 2);
        let drawn: Vec<u64> = (0..4).map(|_| choices.below(stream, 1_000_000)).collect();
        assert_eq!(drawn, [261_576, 69_063, 469_816, 185_638]);
    }

    #[test]
    fn a_recording_repeats_the_run_and_its_absence_gives_defaults() {
        let mut choices = Choices::seeded(3);
        choices.start_recording();
        let stream = choices.stream("x", 0, 0);
        let drawn: Vec<u64> = (0..50).map(|_| choices.below(stream, 9)).collect();
        let mut again = Choices::recorded(choices.recording().expect("it records").clone());
        let stream = again.stream("x", 0, 0);
        assert_eq!(drawn, (0..50).map(|_| again.below(stream, 9)).collect::<Vec<_>>());
        assert_eq!(again.below(stream, 9), 0);
        assert!(!again.chance(stream, 999_999), "the default answer is no");
    }

    #[test]
    fn a_recording_has_answers_that_a_person_can_write() {
        let listed = [(0, 1), (1, 2), (2, 2), (3, 250), (5, u64::MAX)];
        let mut choices = Choices::recorded([("net 0 1".to_owned(), listed.into())].into());
        let stream = choices.stream("net", 0, 1);
        assert!(choices.chance(stream, 1));
        assert_eq!([[5, 5], [5, 0]].map(|ppms| choices.rare(stream, &ppms)), [Some(1), None]);
        assert_eq!([100; 3].map(|mean| choices.exponential(stream, mean)), [250, 100, 3_200]);
    }

    #[test]
    fn a_loop_that_waits_for_another_number_ends_with_default_answers() {
        let mut choices = Choices::recorded(Decisions::new());
        let stream = choices.stream("client", 0, 0);
        let mut draw = Draw::new(&mut choices, stream);
        assert!((0..2 * PLAIN_DRAWS_MAX).any(|_| draw.below(4) != draw.between(0, 3)));
    }

    #[test]
    fn ranges_hold_and_the_mean_is_about_right() {
        let mut choices = Choices::seeded(1);
        let stream = choices.stream("x", 0, 0);
        let mut sum = 0;
        for _ in 0..10_000 {
            assert!((3..=9).contains(&choices.between(stream, 3, 9)));
            assert!((5..=5_000).contains(&choices.log_uniform(stream, 5, 5_000)));
            assert_eq!(choices.log_uniform(stream, 8, 8), 8);
            sum += choices.exponential(stream, 1_000);
        }
        assert!((7_000_000..13_000_000).contains(&sum), "{sum}");
    }
}
