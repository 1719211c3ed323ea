//! The state budget. From feature level 6, a command may not grow the state beyond the budget in
//! its envelope. Commands that do not grow the state are accepted regardless of its size.

use super::Command;
use super::envelope::Envelope;
use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::ids::FeatureLevel;
use crate::rows::rejection::{Rejection, RejectionCause, RejectionCode};

/// Returns the budget that applies to this entry, if any.
pub(crate) fn effective(image: &Image, envelope: &Envelope) -> Option<u64> {
    let is_enforced = image.feature_level() >= FeatureLevel::DATA_PROTECTION;
    envelope.state_budget.filter(|_| is_enforced)
}

/// Whether the budget applies to the command as a whole.
///
/// Batches and transactions check each operation separately. Feature flags, topic policies,
/// controller registrations, and Kafka's voters, features and holds have their own small limits, and there is
/// at most one cordon and demotion per broker. An adoption records replicas that exist already,
/// gaps are bounded by the replicas, overrides by the moves in progress, and a move job checks its own plan. No other
/// command grows the state.
pub(crate) fn applies_to(image: &Image, command: &Command) -> bool {
    match command {
        Command::CreateTopic(_)
        | Command::CreatePartitions(_)
        | Command::AlterReassignment(_)
        | Command::FindOrCreateGroup(_)
        | Command::CreateToken(_)
        | Command::SetCeilings(_)
        | Command::AlterAcls(_)
        | Command::AlterScramCredentials(_)
        | Command::AlterClientQuotas(_) => true,
        Command::AlterConfigs(alter) => !alter.only_affects_elections(),
        // A broker must always be able to restart, even with different listeners, or be replaced.
        Command::RegisterBroker(register) => {
            image.broker(register.broker_id).is_none()
                && image.partitions_on_any(&[register.broker_id]).is_empty()
        }
        _ => false,
    }
}

/// Rejects the changes of one command or operation if they grow the state beyond the budget.
pub(crate) fn check(
    image: &Image,
    changes: &[Change],
    budget: Option<u64>,
) -> Result<(), Rejection> {
    let Some(budget) = budget else {
        return Ok(());
    };
    let (size, growth) = (image.state_bytes(), image.growth(changes));
    if growth == 0 || size + growth <= budget {
        return Ok(());
    }
    let rule = format!(
        "the request adds {growth} bytes, which would exceed the state budget of {budget} bytes; \
         delete topics, or raise the memory limit or dmq.kraft.state-budget-bytes on every voter"
    );
    let code = RejectionCode::InvalidRequest;
    Err(Rejection::new(code, "stateBytes", size, &rule).due_to(RejectionCause::StateBudget))
}
