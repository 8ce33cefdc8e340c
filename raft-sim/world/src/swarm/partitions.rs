//! The shapes of partitions. A cut has, for each sender, the receivers that it does not reach, as bits.

use crate::choices::Draw;
use crate::schedule::Shape;

/// Draws a cut of this shape. It is empty for the shapes that depend on who leads.
pub(super) fn draw(shape: Shape, nodes: u64, d: &mut Draw<'_>) -> Vec<u16> {
    let (all, node) = ((1u16 << nodes) - 1, d.below(nodes));
    let several = d.below(1 << nodes) as u16 | 1 << node;
    match shape {
        Shape::Isolate => split(nodes, 1 << node),
        Shape::Halves => split(nodes, half(nodes, node)),
        // Either the links from one side to the other, but not back; or any links at random.
        Shape::OneWay if d.below(2) == 1 => {
            (0..nodes).map(|from| if several >> from & 1 == 1 { all & !several } else { 0 }).collect()
        }
        Shape::OneWay => (0..nodes).map(|from| d.below(1 << nodes) as u16 & !(1 << from)).collect(),
        Shape::Bridge => bridge(nodes, node),
        Shape::Ring => ring(nodes),
        Shape::Kinds => (0..nodes).map(|from| several & !(1 << from)).collect(),
        Shape::Leader | Shape::Unheard => Vec::new(),
    }
}

/// Cuts a side from the rest, in both directions.
fn split(nodes: u64, side: u16) -> Vec<u16> {
    let all = (1u16 << nodes) - 1;
    (0..nodes).map(|node| if side >> node & 1 == 1 { all & !side } else { side }).collect()
}

/// Half of the nodes, by the bits of a number.
fn half(nodes: u64, number: u64) -> u16 {
    let first = number % nodes;
    (0..nodes / 2).fold(0, |side, step| side | 1 << ((first + step) % nodes))
}

/// One node reaches both halves, which do not reach each other.
fn bridge(nodes: u64, number: u64) -> Vec<u16> {
    let middle = number % nodes;
    let mut cut = split(nodes, half(nodes, number) & !(1 << middle));
    cut[middle as usize] = 0;
    for row in &mut cut {
        *row &= !(1 << middle);
    }
    cut
}

/// Each node reaches the nearest nodes around it: with itself, they are a majority.
fn ring(nodes: u64) -> Vec<u16> {
    let reach = nodes / 4 + u64::from(nodes % 4 >= 2);
    let near = |a: u64, b: u64| {
        let step = (a + nodes - b) % nodes;
        step.min(nodes - step) <= reach
    };
    (0..nodes).map(|from| (0..nodes).filter(|to| !near(from, *to)).fold(0, |cut, to| cut | 1 << to)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn in_a_ring_each_sees_a_majority_and_not_everybody() {
        for voters in [4, 5, 6, 7] {
            for (node, cut) in (0..).zip(ring(voters)) {
                let seen = voters - u64::from(cut.count_ones());
                assert!(seen * 2 > voters, "{voters} nodes: {node} sees {seen}");
                assert!(cut >> node & 1 == 0);
            }
            assert!(voters < 5 || ring(voters).iter().all(|cut| *cut != 0));
        }
    }

    #[test]
    fn a_bridge_sees_both_halves() {
        let cut = bridge(5, 3);
        assert_eq!(cut[3], 0);
        assert!(cut.iter().all(|row| row >> 3 & 1 == 0));
        assert_eq!(cut.iter().filter(|row| **row != 0).count(), 4);
    }
}
