//! The general search: Wing and Gong's, with Lowe's memory of configurations, in a sliding window.
//!
//! Required operations are sorted by call. A configuration records which of them have taken effect:
//!
//! ```text
//!   all below base | a bit for each in the window above it | a bit for each optional one | the state
//! ```
//!
//! The window is as wide as the most calls that come before the return of one operation, so the size of a configuration doesn't
//! grow with the history. Optional operations are outside of the window: leaving one out costs nothing.
//!
//! Four rules make the search quick. If there is an order, each rule keeps one:
//! 1. An operation that is legal now, and read-only in every state, is taken at once.
//! 2. Of operations that do the same, the one that returns first is taken first.
//! 3. A register keeps its state while an operation must still see this state and no operation can restore it.
//! 4. In a register, a write that no operation can see any more is hidden directly before another plain write. This is unsound
//!    before a compare-and-set, and also if an operation may answer only which value it did *not* see.

mod configuration;
mod machine;
mod plan;

use std::iter::successors;

pub(crate) use machine::{Machine, States};

use configuration::{Configurations, Scratch};
use plan::Plan;

use super::model::{Model, Seen};
use super::problem::{Decision, NEVER, Problem};

/// No search keeps more words of configurations than this: 1 GiB.
const WORDS_MAX: usize = 1 << 27;

/// No search keeps more moves to try than this: 1.3 GB.
const STACK_MAX: usize = 1 << 26;

/// A state that no remaining operation can distinguish from others like it.
const DEAD: u32 = u32::MAX;

/// A search that can be paused.
pub(crate) struct Search {
    plan: Plan,
    configurations: Configurations,
    /// Moves that are still to try, each with its configuration. The best one is on top.
    stack: Vec<(u32, Child)>,
    scratch: Scratch,
    children: Vec<Child>,
    furthest: u32,
    done: Option<u32>,
}

/// An operation that could be next.
#[derive(Clone, Copy)]
struct Child {
    ret: u32,
    item: Item,
    state: u32,
}

/// A place in the plan.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Item {
    Required(u32),
    Optional(u32),
}

impl Search {
    pub(crate) fn new(problem: &Problem, machine: &mut Machine<'_, impl Model>) -> Search {
        let plan = Plan::new(problem);
        let scratch = Scratch::new(plan.mask_words, plan.optional_words);
        let mut search = Search {
            configurations: Configurations::new(plan.mask_words + plan.optional_words),
            plan,
            stack: Vec::new(),
            scratch,
            children: Vec::new(),
            furthest: 0,
            done: None,
        };
        search.scratch.state = machine.initial();
        search.settle(machine);
        search.visit(u32::MAX, machine);
        search
    }

    /// Configurations seen so far.
    pub(crate) fn spent(&self) -> u64 {
        self.configurations.len() as u64
    }

    /// Continues until the problem is decided, or until `quota` more configurations were seen.
    pub(crate) fn run(&mut self, machine: &mut Machine<'_, impl Model>, quota: u64) -> Decision {
        let limit = self.spent() + quota;
        loop {
            if let Some(done) = self.done {
                return Decision::Legal(self.order(done));
            }
            let Some(&(parent, child)) = self.stack.last() else {
                return Decision::Illegal { hint: Vec::new(), at_least: self.furthest };
            };
            if self.configurations.words() > WORDS_MAX || self.stack.len() > STACK_MAX {
                return Decision::Exhausted;
            }
            if self.spent() >= limit {
                return Decision::Open;
            }
            self.stack.pop();
            self.configurations.load(parent, &mut self.scratch);
            self.take(&child);
            self.settle(machine);
            self.visit(parent, machine);
        }
    }

    /// Stores the configuration in `scratch`. If it is new, pushes the moves from it, with the earliest return on top.
    fn visit(&mut self, parent: u32, machine: &mut Machine<'_, impl Model>) {
        let Some(current) = self.configurations.insert(&self.scratch, parent) else { return };
        if self.scratch.base as usize >= self.plan.required.len() {
            self.done = Some(current);
        }
        let mut children = std::mem::take(&mut self.children);
        self.find_children(machine, &mut children);
        children.sort_unstable_by_key(|child| std::cmp::Reverse(child.ret));
        self.stack.extend(children.drain(..).map(|child| (current, child)));
        self.children = children;
    }

    /// The mutations that may be next in the configuration in `scratch`.
    fn find_children(&mut self, machine: &mut Machine<'_, impl Model>, children: &mut Vec<Child>) {
        let plan = &mut self.plan;
        let here = &self.scratch;
        plan.epoch += 1;
        let (open, first_return) = plan.take_open(here, |_| true);
        for index in &open {
            let op = plan.required[*index as usize];
            plan.note_class(op.class, op.ret);
        }
        let leaving_is_lost = here.state != DEAD
            && plan.is_register
            && plan.required_seer_remains(here, here.state, None)
            && !plan.writer_remains(here, here.state);
        let mut unseen_taken = false;
        for index in &open {
            let op = plan.required[*index as usize];
            if op.read_only || plan.first_of_class(op.class) != Some(op.ret) {
                continue;
            }
            let Some(state) = machine.step(here.state, &op) else { continue };
            if leaving_is_lost
                && state != here.state
                && plan.required_seer_remains(here, here.state, Some(*index))
            {
                continue;
            }
            if plan.hidden(here, op.access) {
                if unseen_taken {
                    continue;
                }
                unseen_taken = true;
            }
            children.push(Child { ret: op.ret, item: Item::Required(*index), state });
        }
        for index in 0..plan.optional.len() as u32 {
            let op = plan.optional[index as usize];
            if here.optional(index) || op.call >= first_return || plan.first_of_class(op.class).is_some() {
                continue;
            }
            plan.note_class(op.class, NEVER);
            let Some(state) = machine.step(here.state, &op) else { continue };
            if state == here.state
                || (plan.is_register
                    && (leaving_is_lost || !plan.seen_next(here, &open, first_return, index, state)))
            {
                continue;
            }
            children.push(Child { ret: NEVER, item: Item::Optional(index), state });
        }
        plan.open = open;
    }

    /// Takes one mutation, with the writes that it may hide.
    fn take(&mut self, child: &Child) {
        let plan = &mut self.plan;
        let here = &mut self.scratch;
        let access = match child.item {
            Item::Required(index) => plan.required[index as usize].access,
            Item::Optional(index) => plan.optional[index as usize].access,
        };
        let plain = access.is_some_and(|access| access.seen == Seen::Anything);
        if plain && plan.may_hide {
            let (open, _) = plan.take_open(here, |_| true);
            for index in &open {
                if plan.hidden(here, plan.required[*index as usize].access) {
                    here.set(*index);
                }
            }
            plan.open = open;
        }
        match child.item {
            Item::Required(index) => here.set(index),
            Item::Optional(index) => here.set_optional(index),
        }
        here.state = child.state;
    }

    /// Takes every read that is legal now, moves the base up, and discards a state that no operation can see.
    fn settle(&mut self, machine: &mut Machine<'_, impl Model>) {
        let plan = &mut self.plan;
        let here = &mut self.scratch;
        loop {
            here.advance();
            let (open, first_return) = plan.take_open(here, |op| op.read_only);
            let mut taken = false;
            for index in &open {
                let op = plan.required[*index as usize];
                if machine.step(here.state, &op) == Some(here.state) {
                    here.set(*index);
                    taken = true;
                }
            }
            plan.open = open;
            if !taken {
                self.furthest = self.furthest.max(first_return);
                break;
            }
        }
        if plan.is_register && plan.may_hide && here.state != DEAD && !plan.seer_remains(here, here.state) {
            here.state = DEAD;
        }
    }

    /// The order that led to a configuration. Between a parent and its child there are hidden writes, then one mutation, then
    /// reads.
    fn order(&self, last: u32) -> Vec<u32> {
        let mut path: Vec<u32> =
            successors(Some(last), |number| self.configurations.parent(*number)).collect();
        path.reverse();
        let mut order = Vec::with_capacity(self.plan.required.len());
        let mut taken = vec![false; self.plan.required.len()];
        let mut before = Scratch::new(self.plan.mask_words, self.plan.optional_words);
        let mut after = before.clone();
        for configuration in path {
            self.configurations.load(configuration, &mut after);
            self.plan.difference(&before, &after, &mut taken, &mut order);
            std::mem::swap(&mut before, &mut after);
        }
        order
    }
}
