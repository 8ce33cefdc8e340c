//! After a journal was idle for long, its last batch is vouched for: another record on the medium proves that the batch was
//! durable. Before that, a lost last batch looks like a batch that was never written, and no recovery can distinguish them.

use super::medium::Medium;
use super::member_model::MemberModel;
use super::{Failure, holds};

const NAME: &str = "seal";

/// A host sealed an idle journal, and the journal has nothing left to write.
pub(super) fn sealed(model: &MemberModel, medium: &impl Medium) -> Result<(), Failure> {
    let (last, vouched) = model.reader.vouched(medium);
    holds(model.rotted || vouched >= last, NAME, || {
        format!("{} was sealed; its last batch is {last}, and its medium vouches for {vouched}", model.member)
    })
}
