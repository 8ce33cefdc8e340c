//! The long messages for one peer, which enter its link a few at a time and group by group.
//!
//! A link delivers entries in order. If a busy group could queue all its long commands there, a short command of another group would wait
//! behind them all. Here it waits for about one.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;

use crate::action::GroupId;

#[derive(Debug, Default)]
pub(crate) struct Backlog {
    /// The records of each group, in order. No queue is empty.
    queues: BTreeMap<GroupId, VecDeque<Vec<u8>>>,
    /// Those groups, the next one first.
    order: VecDeque<GroupId>,
    pub(crate) bytes: usize,
}

impl Backlog {
    /// Whether a group has records here. Its later ones must then wait too, however short they are.
    #[inline]
    pub(crate) fn has(&self, group: GroupId) -> bool {
        self.bytes > 0 && self.queues.contains_key(&group)
    }

    pub(crate) fn push(&mut self, group: GroupId, record: Vec<u8>) {
        if !self.has(group) {
            self.order.push_back(group);
        }
        self.bytes += record.len();
        self.queues.entry(group).or_default().push_back(record);
    }

    pub(crate) fn pop(&mut self) -> Option<Vec<u8>> {
        let group = self.order.pop_front()?;
        let mut queue = self.queues.remove(&group)?;
        let record = queue.pop_front()?;
        self.bytes -= record.len();
        if !queue.is_empty() {
            self.order.push_back(group);
            self.queues.insert(group, queue);
        }
        Some(record)
    }
}
