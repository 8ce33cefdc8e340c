//! One part of a history, reduced to what the algorithms need.

use super::model::{Access, Register, Seen};

/// The return of an operation that needn't take effect.
pub(crate) const NEVER: u32 = u32::MAX;

/// One operation: an interval of positions, and what it does.
///
/// Positions order all calls and returns of the history. At equal stamps calls come first, so that operations that touch are
/// concurrent. A precedes B exactly if `A.ret < B.call`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Op {
    pub(crate) call: u32,
    /// `NEVER`: optional, at any time after the call or not at all.
    pub(crate) ret: u32,
    /// The index of the call in its part. The machine finds the operation by this index.
    pub(crate) source: u32,
    /// Changes nothing in any state in which it is legal.
    pub(crate) read_only: bool,
    /// Operations of one class do the same and have the same answer.
    pub(crate) class: u32,
    /// `None` in a part without a register view.
    pub(crate) access: Option<Access>,
}

impl Op {
    pub(crate) fn optional(&self) -> bool {
        self.ret == NEVER
    }

    /// The token that the operation saw, if it names exactly one.
    pub(crate) fn seen_token(&self) -> Option<u32> {
        match self.access?.seen {
            Seen::Token(token) => Some(token),
            Seen::Anything | Seen::Kind(_) | Seen::NotKind(_) => None,
        }
    }

    /// The token that the operation left, if it changed the register.
    pub(crate) fn left_token(&self) -> Option<u32> {
        self.access?.left
    }
}

/// The decision about a problem.
#[derive(Debug)]
pub(crate) enum Decision {
    /// Not decided yet. A search has spent its quota, and can continue.
    Open,
    /// The memory is spent. A further search is useless.
    Exhausted,
    /// An order of indices into the problem's operations.
    Legal(Vec<u32>),
    Illegal {
        /// Operations that exclude each other, if the algorithm found them.
        hint: Vec<u32>,
        /// There is an order of everything before this position.
        at_least: u32,
    },
}

/// The operations of one part that may have taken effect, sorted by call.
///
/// Optional operations that are read-only are never here, because they prove nothing.
#[derive(Clone, Debug)]
pub(crate) struct Problem {
    pub(crate) ops: Vec<Op>,
    /// The kinds of tokens, if the part is a register.
    pub(crate) kinds: Option<Vec<u32>>,
}

impl Problem {
    /// Adds the register view of the model to the operations. `ops` must still be complete.
    pub(crate) fn new(mut ops: Vec<Op>, register: Option<Register>) -> Problem {
        let kinds = register.map(|register| {
            for op in &mut ops {
                let access = register.accesses[op.source as usize];
                op.read_only = access.left.is_none();
                op.access = Some(access);
            }
            register.kinds
        });
        let mut problem = Problem { ops, kinds };
        problem.ops.retain(|op| !(op.optional() && op.read_only));
        problem.resolve_kinds();
        problem
    }

    /// If a kind has one token only, an operation that saw the kind saw this token. The fast path needs exact tokens.
    fn resolve_kinds(&mut self) {
        let Some(kinds) = &self.kinds else { return };
        let count = kinds.iter().max().map_or(0, |max| *max as usize + 1);
        let mut only = vec![None; count];
        let mut several = vec![false; count];
        for (token, kind) in kinds.iter().enumerate() {
            let kind = *kind as usize;
            several[kind] |= only[kind].is_some();
            only[kind] = Some(token as u32);
        }
        for access in self.ops.iter_mut().filter_map(|op| op.access.as_mut()) {
            if let Seen::Kind(kind) = access.seen
                && let Some(token) = only[kind as usize]
                && !several[kind as usize]
            {
                access.seen = Seen::Token(token);
            }
        }
    }

    /// The history as it was known directly after position `last`. Later calls are gone, and operations that were open then may
    /// or may not have happened. If this problem has no order, the whole problem has none.
    pub(crate) fn cut(&self, last: u32) -> Problem {
        let ops = self.ops.iter().filter(|op| op.call <= last).map(|op| {
            let ret = if op.ret > last { NEVER } else { op.ret };
            Op { ret, ..*op }
        });
        self.with_ops(ops)
    }

    /// Only the operations for which `bound` returns true must happen; all others may. Every order of the whole problem is still
    /// an order of this one. If this one has no order, the whole problem has none.
    pub(crate) fn weakened(&self, bound: impl Fn(&Op) -> bool) -> Problem {
        self.with_ops(self.ops.iter().map(|op| if bound(op) { *op } else { Op { ret: NEVER, ..*op } }))
    }

    /// The same problem with other operations, of which those that prove nothing are left out.
    fn with_ops(&self, ops: impl Iterator<Item = Op>) -> Problem {
        let ops = ops.filter(|op| !(op.optional() && op.read_only)).collect();
        let mut problem = Problem { ops, kinds: self.kinds.clone() };
        problem.drop_idle();
        problem
    }

    /// Whether every access names exactly the token that it saw.
    pub(crate) fn all_seen_exactly(&self) -> bool {
        self.ops.iter().all(|op| {
            op.access.is_some_and(|access| match access.seen {
                Seen::Anything | Seen::Token(_) => true,
                Seen::Kind(_) | Seen::NotKind(_) => false,
            })
        })
    }

    /// Removes optional writes of tokens that no operation saw. An order with such a write is also an order without it.
    fn drop_idle(&mut self) {
        let Some(kinds) = &self.kinds else { return };
        if !self.all_seen_exactly() {
            return;
        }
        let mut seen = vec![false; kinds.len()];
        for op in &self.ops {
            if let Some(token) = op.seen_token() {
                seen[token as usize] = true;
            }
        }
        self.ops.retain(|op| !op.optional() || op.left_token().is_none_or(|left| seen[left as usize]));
    }
}
