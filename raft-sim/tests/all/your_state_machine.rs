//! A state machine of your own under everything that the simulator has. docs/how-to/testing.md shows this file.

#[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
struct Names(std::collections::BTreeSet<u64>);

impl raft_sim::PlainMachine for Names {
    type Command = u64;
    type Response = bool;
    type Query = u64;
    type Answer = bool;
    fn apply(&mut self, name: u64) -> bool {
        self.0.insert(name)
    }
    fn query(&self, name: u64) -> bool {
        self.0.contains(&name)
    }
}

#[test]
fn each_name_is_taken_once() {
    raft_sim::Check::plain(Names::default(), |draw| draw.below(99), |draw| draw.below(99)).run();
}
