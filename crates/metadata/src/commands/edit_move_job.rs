//! `EDIT_MOVE_JOB` applies an edit of a job and a transaction, together or not at all.

use super::body::Body;
use super::decision::{Context, Decision};
use super::transaction::Transaction;
use crate::rows::ids::FeatureLevel;
use crate::rows::moves::JobEdit;
use crate::rows::rejection::Rejection;
use crate::rows::reply::Reply;
use crate::rows::wire::wire_struct;
use crate::rules::moves;

/// The reply is the transaction's. The edit is applied only if its conditions hold.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EditMoveJob {
    pub edit: JobEdit,
    pub transaction: Transaction,
}

impl Body for Box<EditMoveJob> {
    fn since(&self) -> FeatureLevel {
        self.transaction.since()
    }

    fn check(&self) -> Result<(), Rejection> {
        self.edit.check()?;
        self.transaction.check()
    }

    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        Some(crate::tests::moves::example())
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        Some(Self::new(EditMoveJob {
            edit: crate::tests::moves::random_edit(rng, 3),
            transaction: Transaction::draw(rng)
                .filter(|_| rng.once_in(3))
                .unwrap_or_default(),
        }))
    }
}

impl EditMoveJob {
    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let (image, edit, budget) = (context.image, &self.edit, context.state_budget);
        let rows = image.jobs().changes(edit, context.wall_clock)?;
        // The budget may reject a plan, but never a pause, a revert or a clean-up.
        if edit.is_loading.is_some() && !edit.append.is_empty() {
            moves::check_growth(image, image.growth(&rows), budget)?;
        }
        // A stored plan must not use up the room that its own moves need.
        let state_budget = budget.map(|it| it.saturating_add(moves::stored_bytes(image, "")));
        let mut decision = self.transaction.decide(&Context {
            state_budget,
            ..*context
        })?;
        if matches!(&decision.reply, Reply::TransactionDone(done) if done.holds) {
            decision.changes.extend(rows);
        }
        Ok(decision)
    }
}

wire_struct! { EditMoveJob = EditMoveJob {} required { edit, transaction } }
