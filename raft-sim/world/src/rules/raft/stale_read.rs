//! A read sees each write of which a client was told before the read began (Raft §8).

use raft_sim_oracles::failure::Breach;

use super::{Fact, Rule, View, broken};

#[derive(Debug)]
pub(super) struct Reads;

impl Rule for Reads {
    fn check(&mut self, node: usize, fact: &Fact<'_>, view: &View) -> Result<(), Breach> {
        let Fact::Read { id, index } = *fact else { return Ok(()) };
        let Some(told) = view.asked.get(&id).filter(|told| index < **told) else { return Ok(()) };
        let does = format!(
            "answers a read at index {index}, and a client was told of entry {told} before the read came"
        );
        broken("stale-read", node, &does)
    }
}
