//! What rules add to the report of a run.

use crate::counts::{Counter, Counts};
use crate::marks::{Situation, Watch};
use crate::measures::{Measure, Measures};

/// The counts and measures of all rules.
#[derive(Clone, Debug, Default)]
pub(crate) struct Figures {
    pub(crate) counts: Counts,
    pub(crate) measures: Measures,
    /// The longest time for which a healthy node made no progress, in hundredths of the bound.
    pub(crate) longest_still: u64,
}

/// Takes counts, marks and measures. A rule can't read them back, and none of them changes the run.
pub(super) struct Notes<'a> {
    figures: &'a mut Figures,
    watch: &'a mut Watch,
}

impl<'a> Notes<'a> {
    pub(super) fn new(figures: &'a mut Figures, watch: &'a mut Watch) -> Notes<'a> {
        Notes { figures, watch }
    }

    pub(super) fn hit(&mut self, name: Counter) {
        self.figures.counts.hit(name);
    }

    pub(super) fn measure(&mut self, measure: Measure, hundredths: u64) {
        self.figures.measures.note(measure, hundredths);
    }

    pub(super) fn stood_still(&mut self, hundredths: u64) {
        self.figures.longest_still = self.figures.longest_still.max(hundredths);
    }

    pub(super) fn mark(&mut self, mark: Counter, is_hit: bool) {
        self.watch.marks.sometimes(mark, is_hit);
    }

    pub(super) fn begin(&mut self, situation: Situation, node: usize) {
        self.watch.overlaps.begin(situation, node);
    }

    pub(super) fn end(&mut self, situation: Situation, node: usize) {
        self.watch.ended(situation, node);
    }
}
