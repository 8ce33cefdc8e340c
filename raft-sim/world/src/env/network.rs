//! The links between nodes. Datagrams can be late, lost, duplicated, old, corrupted, misdirected or cut off.

use crate::choices::{Choices, Stream};
use crate::counts::{self, Counter, Counts};
use crate::schedule::Shape;
use crate::swarm::{NetworkSetup, Noise};

/// The number in the trace of a packet of a link. Its loss is not that of a message.
pub(crate) const NO_MESSAGE: u32 = u32::MAX;

/// A datagram on its way.
#[derive(Clone, Debug, Default)]
pub(crate) struct Packet {
    pub(crate) from: u8,
    pub(crate) to: u8,
    /// The kind of its message, for partitions by kind.
    pub(crate) kind: u8,
    /// The number of the datagram on its link.
    order: u64,
    pub(crate) duplicate: bool,
    pub(crate) corrupted: bool,
    /// Why it was held back, if it was.
    held: Option<Counter>,
    /// The link took much longer than usual.
    slow: bool,
    /// The number of its message in the trace.
    pub(crate) message: u32,
    pub(crate) bytes: Vec<u8>,
}

impl Packet {
    /// Whether it arrives much later than usual.
    pub(crate) fn is_late(&self) -> bool {
        self.slow || self.held.is_some()
    }
}

/// The result when a datagram reaches the end of its link.
pub(crate) enum Arrival {
    /// The node receives it.
    Delivered,
    /// No node receives it.
    Dropped(Counter),
    /// The datagram is held back until then.
    Held(u64),
}

/// All links.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct Network {
    setup: NetworkSetup,
    is_healed: bool,
    nodes: usize,
    links: Vec<Link>,
    packets: Vec<Packet>,
    free: Vec<u32>,
    cuts: Vec<Cut>,
    holds: Vec<Hold>,
    stretches: Vec<Stretch>,
}

#[derive(Clone, Debug)]
struct Link {
    stream: Stream,
    factor: u64,
    /// Every datagram takes so much longer.
    distance: u64,
    sent: u64,
    /// The highest order that arrived.
    arrived: u64,
    clogged_until: u64,
}

#[derive(Clone, Debug)]
struct Cut {
    fault: u32,
    since: u64,
    shape: Shape,
    cut: Vec<u16>,
    messages: u32,
}

/// Some kinds of message from some nodes stay on their way until a moment, and then arrive at once.
#[derive(Clone, Debug)]
struct Hold {
    from: u16,
    messages: u32,
    until: u64,
}

/// Datagrams to a node arrive later and later, as if time ran at half speed. Datagrams that would arrive after `until` are held
/// back until as much time again has passed.
#[derive(Clone, Debug)]
struct Stretch {
    to: usize,
    since: u64,
    until: u64,
}

impl Stretch {
    /// When a datagram arrives that would arrive now without the delay.
    fn late(&self, now: u64) -> u64 {
        let end = self.until + (self.until - self.since);
        (now + (now - self.since)).min(end)
    }
}

/// A datagram to send.
pub(crate) struct Outgoing<'a> {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) kind: u8,
    /// The number of the message in the trace.
    pub(crate) message: u32,
    pub(crate) bytes: &'a [u8],
}

impl Network {
    pub(crate) fn new(setup: NetworkSetup, nodes: usize, choices: &mut Choices) -> Network {
        let mut links = Vec::with_capacity(nodes * nodes);
        for from in 0..nodes {
            for to in 0..nodes {
                let stream = choices.stream("net", from as u64, to as u64);
                let factor = choices.between(stream, 1, setup.asymmetry.max(1));
                let is_far = (setup.far >> from ^ setup.far >> to) & 1 == 1;
                let distance = setup.distance + if is_far { setup.far_distance } else { 0 };
                links.push(Link { stream, factor, distance, sent: 0, arrived: 0, clogged_until: 0 });
            }
        }
        let (packets, free, cuts, holds) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        let stretches = Vec::new();
        Network { setup, nodes, links, packets, free, cuts, holds, stretches, is_healed: false }
    }

    /// Sends a datagram: calls `deliver(time, packet)` for each copy that will arrive. Returns an effect if it is lost at once.
    pub(crate) fn send(
        &mut self,
        choices: &mut Choices,
        counts: &mut Counts,
        now: u64,
        out: &Outgoing<'_>,
        deliver: &mut dyn FnMut(u64, u32),
    ) -> Option<Counter> {
        let (setup, healed) = (&self.setup, self.is_healed);
        let link = &mut self.links[out.from * self.nodes + out.to];
        let stream = link.stream;
        link.sent += 1;
        let order = link.sent;
        // Each datagram takes two decisions. Only rare cases take more.
        let fate = Fate::draw(setup, choices, stream);
        let latency = (setup.latency + choices.below(stream, setup.jitter + 1)) * link.factor;
        let mut at = now + latency.max(1) + link.distance;
        let mut packet = Packet {
            from: out.from as u8,
            to: out.to as u8,
            kind: out.kind,
            order,
            message: out.message,
            ..Packet::default()
        };
        let mut flipped = None;
        match fate {
            Fate::Plain => {}
            Fate::Lost if healed => return counts.lost(counts::LOST_AFTER_HEALING),
            Fate::Lost => return counts.lost(counts::LOST_AT_RANDOM),
            Fate::Doubled => {
                let again = at + choices.below(stream, latency * 4 + 2);
                deliver(again, self.store(Packet { duplicate: true, ..packet.clone() }, out.bytes));
            }
            Fate::Old => {
                let later = at + choices.below(stream, setup.old + 1);
                deliver(later, self.store(Packet { duplicate: true, ..packet.clone() }, out.bytes));
            }
            Fate::Delayed => {
                packet.slow = true;
                at += choices.below(stream, latency * 6 + 2);
            }
            Fate::Spiked => {
                packet.slow = true;
                at += choices.below(stream, setup.spike + 1);
            }
            Fate::Corrupted => {
                packet.corrupted = true;
                flipped = Some(choices.below(stream, (out.bytes.len() as u64 * 8).max(1)) as usize);
            }
            Fate::Astray => packet.to = choices.below(stream, self.nodes as u64) as u8,
        }
        let id = self.store(packet, out.bytes);
        if let Some(bit) = flipped
            && let Some(byte) = self.packets[id as usize].bytes.get_mut(bit / 8)
        {
            *byte ^= 1 << (bit % 8);
        }
        deliver(at, id);
        None
    }

    fn store(&mut self, mut packet: Packet, bytes: &[u8]) -> u32 {
        if let Some(id) = self.free.pop() {
            let slot = &mut self.packets[id as usize];
            packet.bytes = std::mem::take(&mut slot.bytes);
            packet.bytes.clear();
            packet.bytes.extend_from_slice(bytes);
            *slot = packet;
            return id;
        }
        packet.bytes = bytes.to_vec();
        self.packets.push(packet);
        u32::try_from(self.packets.len() - 1).expect("far fewer datagrams are on their way at a time")
    }

    /// A datagram reaches the end of its link. Cuts apply here, so they also drop datagrams that are on their way.
    pub(crate) fn arrive(&mut self, now: u64, id: u32, counts: &mut Counts) -> Arrival {
        let Packet { from, to, kind, .. } = self.packets[id as usize];
        let (from, to) = (usize::from(from), usize::from(to));
        let cut = self.cuts(now, (from, to), kind);
        let (packet, link) = (&mut self.packets[id as usize], &mut self.links[from * self.nodes + to]);
        if let Some(effect) = cut {
            return Arrival::Dropped(effect);
        }
        if now < link.clogged_until {
            packet.held = Some("datagrams delivered late by a clog");
            return Arrival::Held(link.clogged_until);
        }
        let holds = |hold: &&Hold| hold.from >> from & 1 == 1 && hold.messages >> packet.kind & 1 == 1;
        if let Some(hold) = self.holds.iter().filter(|hold| now < hold.until).find(holds) {
            packet.held = Some("datagrams delivered late with their kind");
            return Arrival::Held(hold.until);
        }
        let stretches = |stretch: &&Stretch| stretch.to == to && stretch.since < now && packet.held.is_none();
        if let Some(late) = self.stretches.iter().find(stretches).map(|stretch| stretch.late(now))
            && late > now
        {
            packet.held = Some("datagrams delivered ever later to a leader");
            return Arrival::Held(late);
        }
        if let Some(effect) = packet.held {
            counts.hit(effect);
        }
        if packet.order < link.arrived && !packet.duplicate {
            counts.hit("datagrams that overtook another");
        }
        link.arrived = link.arrived.max(packet.order);
        Arrival::Delivered
    }

    pub(crate) fn packet(&self, id: u32) -> &Packet {
        &self.packets[id as usize]
    }

    /// The effect of a cut that drops this kind of message between two nodes now.
    pub(crate) fn cuts(&self, now: u64, (from, to): (usize, usize), kind: u8) -> Option<Counter> {
        let hits = |cut: &&Cut| {
            cut.cut.get(from).is_some_and(|row| row >> to & 1 == 1)
                && cut.since <= now
                && cut.messages >> kind & 1 == 1
        };
        self.cuts.iter().find(hits).map(|cut| cut.shape.counter())
    }

    /// Frees the place of a datagram that was delivered or dropped.
    pub(crate) fn release(&mut self, id: u32) {
        self.free.push(id);
    }

    pub(crate) fn clog(&mut self, from: usize, to: usize, until: u64) {
        let link = &mut self.links[from * self.nodes + to];
        link.clogged_until = link.clogged_until.max(until);
    }

    pub(crate) fn hold(&mut self, now: u64, from: u16, messages: u32, until: u64) {
        self.holds.retain(|hold| now < hold.until);
        self.holds.push(Hold { from, messages, until });
    }

    pub fn cut(&mut self, fault: u32, shape: Shape, cut: Vec<u16>, messages: u32) {
        self.cuts.push(Cut { fault, since: 0, shape, cut, messages });
    }

    /// Datagrams to a node arrive later and later. From `until` on they are held back until as much time again has passed, and
    /// the other nodes receive nothing from the node.
    pub(crate) fn lull(&mut self, fault: u32, node: usize, now: u64, until: u64) {
        self.stretches.retain(|stretch| now < stretch.late(stretch.until));
        self.stretches.push(Stretch { to: node, since: now, until });
        let all = (1u16 << self.nodes) - 1;
        let cut = (0..self.nodes).map(|from| if from == node { all & !(1 << node) } else { 0 }).collect();
        self.cuts.push(Cut { fault, since: until, shape: Shape::Unheard, cut, messages: u32::MAX });
    }

    pub fn mend(&mut self, fault: u32) {
        self.cuts.retain(|cut| cut.fault != fault);
    }

    /// Ends all partitions and clogs. From now on, links have only faults that a cluster must tolerate.
    pub(crate) fn heal(&mut self) {
        self.cuts.clear();
        self.holds.clear();
        self.stretches.clear();
        for link in &mut self.links {
            link.clogged_until = 0;
        }
        (self.setup, self.is_healed) = (self.setup.healed(), true);
    }

    /// From now on links have latency only.
    pub(crate) fn end_noise(&mut self) {
        self.setup = NetworkSetup { noise: Noise::default(), ..self.setup.clone() }.healed();
    }
}

/// The fate of a datagram on its link. One draw decides it.
#[derive(Clone, Copy)]
enum Fate {
    Plain,
    Lost,
    Doubled,
    Delayed,
    Spiked,
    Old,
    Corrupted,
    Astray,
}

impl Fate {
    fn draw(setup: &NetworkSetup, choices: &mut Choices, stream: Stream) -> Fate {
        let fates = [
            (setup.loss_ppm, Fate::Lost),
            (setup.duplicate_ppm, Fate::Doubled),
            (setup.reorder_ppm, Fate::Delayed),
            (setup.spike_ppm, Fate::Spiked),
            (setup.old_ppm, Fate::Old),
            (setup.corrupt_ppm, Fate::Corrupted),
            (setup.misdirect_ppm, Fate::Astray),
        ];
        choices.rare(stream, &fates.map(|(ppm, _)| ppm)).map_or(Fate::Plain, |case| fates[case].1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sent(setup: NetworkSetup, datagrams: u64) -> (Network, Vec<(u64, u32)>, Counts) {
        let mut choices = Choices::seeded(5);
        let mut network = Network::new(setup, 3, &mut choices);
        let (mut counts, mut due) = (Counts::default(), Vec::new());
        for now in 0..datagrams {
            let out = Outgoing { from: 0, to: 1, kind: 4, message: 0, bytes: &[7; 40] };
            network.send(&mut choices, &mut counts, now, &out, &mut |at, id| due.push((at, id)));
        }
        due.sort_unstable();
        (network, due, counts)
    }

    #[test]
    fn without_faults_everything_arrives_once_and_after_the_latency() {
        let setup = NetworkSetup { latency: 10, asymmetry: 1, ..NetworkSetup::default() };
        let (mut network, due, mut counts) = sent(setup, 50);
        assert_eq!(due.iter().map(|(at, _)| *at).collect::<Vec<_>>(), (10..60).collect::<Vec<_>>());
        for (at, id) in due {
            assert!(matches!(network.arrive(at, id, &mut counts), Arrival::Delivered));
        }
        assert_eq!(counts, Counts::default());
    }

    #[test]
    fn each_fate_has_its_share() {
        let setup = NetworkSetup {
            latency: 10,
            asymmetry: 1,
            loss_ppm: 100_000,
            duplicate_ppm: 200_000,
            reorder_ppm: 100_000,
            ..NetworkSetup::default()
        };
        let (mut network, due, mut counts) = sent(setup, 10_000);
        assert!((800..1_200).contains(&counts.get(counts::LOST_AT_RANDOM)));
        assert!((10_500..11_500).contains(&due.len()));
        for (at, id) in due {
            network.arrive(at, id, &mut counts);
        }
        assert!(counts.get("datagrams that overtook another") > 300);
    }

    #[test]
    fn a_cut_is_one_way_and_by_kind_and_catches_what_is_on_its_way() {
        let setup = NetworkSetup { latency: 10, asymmetry: 1, ..NetworkSetup::default() };
        let (mut network, due, mut counts) = sent(setup, 3);
        network.cut(0, Shape::OneWay, vec![0b010, 0, 0], 1 << 4);
        let dropped = network.arrive(11, due[0].1, &mut counts);
        assert!(matches!(dropped, Arrival::Dropped("datagrams dropped: one way")));
        network.mend(0);
        network.cut(1, Shape::Kinds, vec![0b010, 0, 0], 1 << 5);
        assert!(matches!(network.arrive(12, due[1].1, &mut counts), Arrival::Delivered));
        network.clog(0, 1, 100);
        assert!(matches!(network.arrive(13, due[2].1, &mut counts), Arrival::Held(100)));
        assert!(matches!(network.arrive(100, due[2].1, &mut counts), Arrival::Delivered));
        assert_eq!(counts.get("datagrams delivered late by a clog"), 1);
    }
}
