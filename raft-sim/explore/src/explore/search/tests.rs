//! The shortcuts of the search leave nothing out.

use super::*;
use crate::explore::Model;
use crate::length::short_or_full;

/// States with the same digest count as one, and answers are given without a step. So the way to each state must be possible, step by
/// step, and lead to servers with the same digests.
#[test]
fn long_the_way_to_a_state_leads_to_it() {
    for name in ["election", "restart", "read", "vote", "member"] {
        let bounds = Model::named(name).expect("it is in the list").bounds;
        let mut search = Search::new(bounds, None).expect("the servers start");
        while search.states.len() < short_or_full(4_000, 20_000)
            && search.advance().expect("no rule is broken")
        {}
        for at in (1..search.states.len()).step_by(997) {
            let Origin { state, server, event } = search.origins[at];
            search.expanded = state as usize;
            let found = search.found(Broken::new("none", String::new()), server.into(), event);
            let digests = digests_after(&found, &bounds);
            let wanted = search.states[at].places;
            let wanted = bounds.servers().map(|number| {
                *search.servers.get_index(wanted[number].server as usize).expect("it is known").0
            });
            assert_eq!(digests, wanted.collect::<Vec<u128>>(), "{name}, state {at}");
        }
    }
}

/// Takes the steps of a path without any cache, and checks that each message was sent before it is received.
fn digests_after(path: &Counterexample, bounds: &Bounds) -> Vec<u128> {
    let mut servers = Server::found_all(&Hosting::new(*bounds, None)).expect("the servers start");
    let encode = |envelope: &Envelope| Some((bounds.number_of(envelope.to)?, wire::to_bytes(envelope)));
    let mut sent = BTreeSet::new();
    for (number, event) in &path.steps {
        let event = match event {
            Event::Receive(bytes) => {
                assert!(sent.contains(&(*number, bytes.clone())), "nobody sent this message");
                Event::Receive(&**bytes)
            }
            Event::Cue(cue) => Event::Cue(*cue),
        };
        let stepped = servers[*number].step(event).expect("no rule is broken");
        let (after, effects) = stepped.expect("the step is possible");
        servers[*number] = after;
        sent.extend(effects.sent.iter().filter_map(encode));
        // A server whose state a message does not change answers it without a step.
        let mut known = 0;
        while std::mem::replace(&mut known, sent.len()) < known {
            for (to, bytes) in sent.clone() {
                if let Ok(Some((after, effects))) = servers[to].step(Event::Receive(&bytes))
                    && effects.facts.is_empty()
                    && after.digest_at(IDENTITY) == servers[to].digest_at(IDENTITY)
                {
                    sent.extend(effects.sent.iter().filter_map(encode));
                }
            }
        }
    }
    servers.iter().map(|server| server.digest_at(IDENTITY)).collect()
}

/// The core may look at the numbers of servers, as long as it treats all alike. So if servers change places, whatever one of them does in
/// its state, the other one does in its place.
#[test]
fn long_a_server_does_in_anothers_place_what_that_one_does() {
    let trio = Bounds { voters: 3, terms: 2, timeouts: 2, rounds: 2, ..Bounds::default() };
    let worlds = [
        Bounds { proposals: 1, reads: 1, ..trio },
        Bounds { restarts: 1, slow_disks: true, ..trio },
        Bounds { damages: 1, ..trio },
        Bounds { terms: 1, changes: 1, ..trio },
        Bounds { voters: 4, terms: 1, ..trio },
    ];
    for bounds in worlds.into_iter().take(short_or_full(2, usize::MAX)) {
        let mut search = Search::new(bounds, None).expect("the servers start");
        while search.states.len() < 5_000 && search.advance().expect("no rule is broken") {}
        let mut compared = 0;
        for step in 0..search.steps.len() {
            for way in 1..search.permutations.len() {
                compared += u32::from(search.is_alike(step, way));
            }
        }
        assert!(compared > 1_000, "{bounds:?}: {compared} steps");
    }
}

impl Search {
    /// Whether another server is known in the state of this step's server, and with the same message, after all have changed places.
    /// Then it must do the same.
    fn is_alike(&mut self, step: usize, way: usize) -> bool {
        let Step { event, from, to, sent, ref facts, .. } = self.steps[step];
        let facts = facts.clone();
        let name_of = |search: &Search, server: u32, way: usize| search.servers[server as usize].names[way];
        let (before, after) = (name_of(self, from, way), name_of(self, to, way));
        let Some(other) = (0..self.servers.len() as u32).find(|it| name_of(self, *it, 0) == before) else {
            return false;
        };
        // The number of the same message after the change; none if nobody sent it.
        let same = |message: u32| {
            let name = self.messages[message as usize][way];
            self.messages.values().position(|names| names[0] == name)
        };
        let event = event.map(same);
        if event == Event::Receive(None) {
            return false;
        }
        let event = event.map(|message| message.map_or(0, |message| message as u32));
        let same = self.step(other, event).expect("no rule is broken").expect("it has an effect there too");
        let Step { to, sent: other_sent, facts: ref other_facts, .. } = self.steps[same as usize];
        assert_eq!(facts, *other_facts, "{event:?}");
        assert_eq!(name_of(self, to, 0), after, "{event:?}");
        for number in self.bounds.servers() {
            let place = usize::from(self.permutations[way][number]);
            assert_eq!(self.named(sent[number], way), self.named(other_sent[place], 0), "{event:?}");
        }
        true
    }
}
