//! The fast path: registers whose written values are unique, in O(n log n).
//!
//! Gibbons and Korach, "Testing Shared Memories", SIAM Journal on Computing 1997. The operations that leave or see one token
//! stand together in every order. They form a block. A compare-and-set that saw one token and left another one joins its own
//! block to the end of the other block. Blocks form chains, and a chain also stands together.
//!
//! ```text
//!   f = earliest return in the chain        forward:   f |=====| s    (f < s) the chain holds the register
//!   s = latest call in the chain            backward:  s |-----| f    (s < f) the chain fits at one point
//! ```
//!
//! Chain A must come before chain B exactly if `f_A < s_B`. So A and B exclude each other if also `f_B < s_A`. This is so for two
//! forward zones that overlap, and for a backward zone strictly inside a forward one. If no two chains exclude each other,
//! sorting by `min(f, s)` gives an order.

use super::problem::{Decision, NEVER, Problem};

const INITIAL: usize = 0;
const NOBODY: u32 = u32::MAX;

/// The tokens of one register, each with its writer and its readers.
struct Blocks<'a> {
    problem: &'a Problem,
    /// The operation that left the token.
    writer: Vec<u32>,
    /// The operation that saw the token and left another.
    next: Vec<u32>,
    /// The operations that only read the token, in the order of their calls.
    readers: Vec<Vec<u32>>,
}

/// One chain: the place of its operations in the order, and its zone.
struct Chain {
    start: u32,
    end: u32,
    earliest_return: u32,
    returned_by: u32,
    latest_call: u32,
    called_by: u32,
}

impl Chain {
    fn key(&self) -> u32 {
        self.earliest_return.min(self.latest_call)
    }

    fn forward(&self) -> bool {
        self.earliest_return < self.latest_call
    }
}

/// Decides a register. `None` if values repeat, or if some operation doesn't name the token that it saw.
pub(crate) fn decide(problem: &Problem) -> Option<Decision> {
    let kinds = problem.kinds.as_ref().filter(|_| problem.all_seen_exactly())?;
    Some(match find_order(problem, writers(problem, kinds.len())?) {
        Ok(order) => Decision::Legal(order),
        Err(hint) => Decision::Illegal { hint, at_least: 0 },
    })
}

/// An order, or operations that already exclude each other (with the writes that they saw).
fn find_order(problem: &Problem, writer: Vec<u32>) -> Result<Vec<u32>, Vec<u32>> {
    let kept = kept(problem, &writer)?;
    let (chains, order) = Blocks::new(problem, writer, &kept)?.chains(&kept)?;
    sweep(chains, &order)
}

/// The writer of each token; `None` if a token has two writers, or if an operation left the initial token.
fn writers(problem: &Problem, tokens: usize) -> Option<Vec<u32>> {
    let mut writer = vec![NOBODY; tokens];
    for (index, op) in problem.ops.iter().enumerate() {
        let Some(left) = op.left_token() else { continue };
        let slot = &mut writer[left as usize];
        if left as usize == INITIAL || *slot != NOBODY {
            return None;
        }
        *slot = index as u32;
    }
    Some(writer)
}

/// The operations that took effect: all that returned, and the pending ones whose token another operation saw.
///
/// A pending write that no operation saw is left out: any order with it is also an order without it.
fn kept(problem: &Problem, writer: &[u32]) -> Result<Vec<bool>, Vec<u32>> {
    let mut kept: Vec<bool> = problem.ops.iter().map(|op| !op.optional()).collect();
    let mut open: Vec<u32> = (0..problem.ops.len() as u32).filter(|index| kept[*index as usize]).collect();
    while let Some(index) = open.pop() {
        let Some(seen) = seen_token(problem, index) else { continue };
        if seen == INITIAL {
            continue;
        }
        let by = writer[seen];
        if by == NOBODY {
            return Err(vec![index]);
        }
        if !kept[by as usize] {
            kept[by as usize] = true;
            open.push(by);
        }
    }
    Ok(kept)
}

fn seen_token(problem: &Problem, index: u32) -> Option<usize> {
    problem.ops[index as usize].seen_token().map(|token| token as usize)
}

impl<'a> Blocks<'a> {
    fn new(problem: &'a Problem, writer: Vec<u32>, kept: &[bool]) -> Result<Blocks<'a>, Vec<u32>> {
        let mut next = vec![NOBODY; writer.len()];
        let mut readers = vec![Vec::new(); writer.len()];
        for (index, op) in problem.ops.iter().enumerate() {
            let Some(seen) = seen_token(problem, index as u32).filter(|_| kept[index]) else { continue };
            if op.read_only {
                readers[seen].push(index as u32);
            } else if next[seen] == NOBODY {
                next[seen] = index as u32;
            } else {
                // Two compare-and-sets succeeded from one token.
                return Err(vec![next[seen], index as u32]);
            }
        }
        Ok(Blocks { problem, writer, next, readers })
    }

    /// All chains, each with its operations in order, or operations that exclude each other.
    fn chains(&self, kept: &[bool]) -> Result<(Vec<Chain>, Vec<u32>), Vec<u32>> {
        let mut order = Vec::with_capacity(self.problem.ops.len());
        let mut chains = Vec::new();
        let expected = kept.iter().filter(|kept| **kept).count();
        for head in 0..self.writer.len() {
            let writer = self.writer[head];
            let starts = head == INITIAL
                || (writer != NOBODY && kept[writer as usize] && seen_token(self.problem, writer).is_none());
            if !starts {
                continue;
            }
            let chain = self.walk(head, &mut order)?;
            if chain.end > chain.start {
                chains.push(chain);
            }
        }
        if order.len() == expected { Ok((chains, order)) } else { Err(self.cycle(kept, &order)) }
    }

    /// Follows one chain from its head. The order inside a chain is fixed, so no operation may return before an earlier one of
    /// the chain is called.
    fn walk(&self, head: usize, order: &mut Vec<u32>) -> Result<Chain, Vec<u32>> {
        let start = order.len() as u32;
        let mut chain = Chain {
            start,
            end: start,
            // The initial write is over before anything begins.
            earliest_return: if head == INITIAL { 0 } else { NEVER },
            returned_by: NOBODY,
            latest_call: 0,
            called_by: NOBODY,
        };
        let mut token = head;
        let mut leaves = self.writer[head];
        loop {
            if leaves != NOBODY {
                let before = (chain.latest_call, chain.called_by);
                self.place(leaves, &mut chain, before, order)?;
            }
            // Readers of one token are concurrent, or in the order of their calls, by which they are sorted.
            let before = (chain.latest_call, chain.called_by);
            for reader in &self.readers[token] {
                self.place(*reader, &mut chain, before, order)?;
            }
            leaves = self.next[token];
            if leaves == NOBODY {
                break;
            }
            // The order has no repeats. Each token has one writer, and the token of this writer was not walked yet: a chain that
            // starts with a plain write or the initial token can't come back to its head.
            token = self.problem.ops[leaves as usize].left_token().map_or(INITIAL, |left| left as usize);
        }
        chain.end = order.len() as u32;
        Ok(chain)
    }

    fn place(
        &self,
        index: u32,
        chain: &mut Chain,
        before: (u32, u32),
        order: &mut Vec<u32>,
    ) -> Result<(), Vec<u32>> {
        let op = &self.problem.ops[index as usize];
        if op.ret < before.0 {
            return Err(vec![index, before.1]);
        }
        if op.ret < chain.earliest_return {
            chain.earliest_return = op.ret;
            chain.returned_by = index;
        }
        if op.call > chain.latest_call {
            chain.latest_call = op.call;
            chain.called_by = index;
        }
        order.push(index);
        Ok(())
    }

    /// Compare-and-sets that saw each other's tokens in a ring.
    fn cycle(&self, kept: &[bool], order: &[u32]) -> Vec<u32> {
        let mut placed = vec![false; kept.len()];
        for index in order {
            placed[*index as usize] = true;
        }
        (0..kept.len() as u32).filter(|index| kept[*index as usize] && !placed[*index as usize]).collect()
    }
}

/// Sorts the chains and looks for two that exclude each other.
fn sweep(mut chains: Vec<Chain>, order: &[u32]) -> Result<Vec<u32>, Vec<u32>> {
    chains.sort_unstable_by_key(Chain::key);
    let mut forward: Option<&Chain> = None;
    for chain in &chains {
        if let Some(holder) = forward
            && holder.earliest_return < chain.latest_call
            && chain.earliest_return < holder.latest_call
        {
            let hint = [holder.returned_by, holder.called_by, chain.returned_by, chain.called_by];
            return Err(hint.into_iter().filter(|index| *index != NOBODY).collect());
        }
        if chain.forward() {
            forward = Some(chain);
        }
    }
    let mut sorted = Vec::with_capacity(order.len());
    for chain in &chains {
        sorted.extend_from_slice(&order[chain.start as usize..chain.end as usize]);
    }
    Ok(sorted)
}
