//! The steps that a script adds to a search.

use super::{Counterexample, Search, State};
use crate::explore::calm::Calm;
use crate::explore::script::{Line, Script, Situation};
use crate::explore::{Broken, Cue, Event};

impl Search {
    /// Takes the next cue of each part, and checks that the cluster can recover from this state. Returns whether time has passed on some
    /// clocks and not yet on the next one: then nothing else may happen.
    pub(super) fn follow_script(&mut self, state: &State) -> Result<bool, Counterexample> {
        let hosting = self.hosting.clone();
        let Some(script) = &hosting.script else { return Ok(false) };
        let cued = self.ledgers[state.ledger as usize].cued.map(usize::from);
        let is_midway = |part: &usize| {
            matches!(script.parts[*part].get(cued[*part].saturating_sub(1)..=cued[*part]),
                Some([(one, Cue::Wait), (next, Cue::Wait)]) if one + 1 == *next)
        };
        let midway = (0..script.parts.len()).find(is_midway);
        if midway.is_none() {
            self.check_recovery(state, script).map_err(|broken| self.found_here(broken))?;
        }
        for (part, lines) in script.parts.iter().enumerate() {
            if let Some(line) = lines.get(cued[part]).filter(|_| midway.is_none_or(|only| only == part)) {
                self.take_cue(state, part, *line)?;
            }
        }
        Ok(midway.is_some())
    }

    fn take_cue(&mut self, state: &State, part: usize, (server, cue): Line) -> Result<(), Counterexample> {
        let number = server - 1;
        let commit = |number| self.server(state, number).raft.status().commit;
        let is_heard =
            || self.bounds.servers().any(|other| other != number && commit(other) >= commit(number));
        if cue == Cue::SetBackOnceHeard && !is_heard() {
            return Ok(());
        }
        self.take_event(state, number, Event::Cue(cue), Some(part))
    }

    fn check_recovery(&mut self, state: &State, script: &Script) -> Result<(), Broken> {
        let ledger = &self.ledgers[state.ledger as usize];
        if !self.calmed.insert((state.places.map(|place| place.server), ledger.committed())) {
            return Ok(());
        }
        let servers = self.bounds.servers().map(|number| self.server(state, number).clone()).collect();
        let mut calm = Calm::new(script, self.bounds, servers, ledger.clone());
        calm.recover().map_err(|Broken { oracle, what }| {
            Broken::new(oracle, format!("in a fault-free run from this state, {what}"))
        })?;
        // That takes more timers than a script has. All other situations must be reached by the search itself.
        self.reached.extend(calm.reached.get(&Situation::GivesUp));
        Ok(())
    }
}
