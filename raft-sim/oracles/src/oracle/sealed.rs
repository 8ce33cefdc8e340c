//! After a journal was idle for long, its last batch is vouched for: another record on the medium proves that the batch was
//! durable. Before that, a lost last batch looks like a batch that was never written, and no recovery can distinguish them.

use super::medium::Medium;
use super::{Failure, Oracles, holds};

const NAME: &str = "seal";

impl Oracles {
    /// An idle journal was sealed, and is idle again.
    ///
    /// # Errors
    /// Nothing on the medium proves that the last batch was durable.
    pub fn sealed(&self, node: usize, medium: &impl Medium) -> Result<(), Failure> {
        let model = &self.models[self.places[node]];
        if !model.up {
            return Ok(());
        }
        let member = model.member;
        let (last, vouched) = model.reader.vouched(medium);
        holds(model.rotted || vouched >= last, NAME, || {
            format!("{member} was sealed; its last batch is {last}, and its disk confirms only {vouched}")
        })
    }
}
