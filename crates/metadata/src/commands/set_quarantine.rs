//! `SET_QUARANTINE` quarantines a broker, puts it on probation or releases it. See
//! [`crate::quarantine`].

use std::sync::Arc;

use super::Command;
use super::body::Body;
use super::decision::{Context, Decision, count};
use super::groups::move_to_active;
use crate::image::Image;
use crate::rows::broker::Broker;
use crate::rows::changes::Change;
use crate::rows::ids::{BrokerEpoch, BrokerId, FeatureLevel};
use crate::rows::partition::Partition;
use crate::rows::quarantine::{Origin, Quarantine, Stage};
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::reply::{Reply, SessionsChanged};
use crate::rows::wire::wire_struct;
use crate::rules::election::{LeaderAndIsr, elect, revise};
use crate::rules::kept_leaders;
use crate::rules::quarantine::{self, REASON_BYTES_MAX};

/// A request to change the quarantine of a registered broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetQuarantine {
    pub broker_id: BrokerId,
    /// `None` releases the broker.
    pub stage: Option<Stage>,
    /// An empty reason keeps the stored one.
    pub reason: String,
    pub strikes: u32,
    /// `None` if an administrator sent the request.
    pub automatic: Option<QuarantineCondition>,
    /// Makes a new automatic quarantine a [safe](kept_leaders) one. Its later stages inherit that.
    pub keeps_leaders: bool,
}

/// The state of the broker on which the controller based its decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuarantineCondition {
    pub epoch: BrokerEpoch,
    pub stage: Option<Stage>,
}

impl Body for SetQuarantine {
    fn since(&self) -> FeatureLevel {
        if self.keeps_leaders {
            FeatureLevel::KEPT_LEADERS
        } else {
            FeatureLevel::ZERO
        }
    }

    fn check(&self) -> Result<(), Rejection> {
        let code = RejectionCode::InvalidRequest;
        if self.reason.len() > REASON_BYTES_MAX || self.reason.contains(char::is_control) {
            let rule =
                format!("must have at most {REASON_BYTES_MAX} bytes and no control characters");
            return Err(Rejection::new(code, "reason", &self.reason, &rule));
        }
        if self.stage == Some(Stage::Probation) && self.automatic.is_none() {
            let rule = "only the controller puts a broker on probation";
            return Err(Rejection::new(code, "stage", "PROBATION", rule));
        }
        Ok(())
    }

    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let body = Self {
            broker_id: BrokerId(1),
            stage: Some(Stage::Quarantined),
            reason: "why".to_owned(),
            strikes: 2,
            automatic: Some(QuarantineCondition {
                epoch: BrokerEpoch(3),
                stage: Some(Stage::Probation),
            }),
            keeps_leaders: false,
        };
        let reply = Reply::SessionsChanged(SessionsChanged {
            brokers_changed: 1,
            partitions_changed: 4,
        });
        Some((body, reply))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        let stage = (!rng.once_in(3)).then_some(Stage::Quarantined);
        Some(Self::new(BrokerId(rng.scaled(6)), stage, "why"))
    }
}

impl SetQuarantine {
    /// Returns an administrator's request to quarantine a broker.
    pub fn manual(broker_id: BrokerId, reason: &str) -> Command {
        Command::SetQuarantine(Self::new(broker_id, Some(Stage::Quarantined), reason))
    }

    /// Returns an administrator's request to end any quarantine or probation.
    pub fn release(broker_id: BrokerId) -> Command {
        Command::SetQuarantine(Self::new(broker_id, None, ""))
    }

    /// Returns the controller's request, which is rejected if `broker` is out of date by then.
    pub fn automatic(broker: &Broker, stage: Option<Stage>, reason: &str, strikes: u32) -> Command {
        Command::SetQuarantine(Self::conditional(broker, stage, reason, strikes))
    }

    /// Like [`Self::automatic`], for the start of a [safe](kept_leaders) quarantine.
    pub fn safe(broker: &Broker, reason: &str, strikes: u32) -> Command {
        Command::SetQuarantine(Self {
            keeps_leaders: true,
            ..Self::conditional(broker, Some(Stage::Quarantined), reason, strikes)
        })
    }

    fn conditional(broker: &Broker, stage: Option<Stage>, reason: &str, strikes: u32) -> Self {
        let reason = &reason[..reason.floor_char_boundary(REASON_BYTES_MAX)];
        let reason = reason.replace(char::is_control, " ");
        Self {
            strikes,
            automatic: Some(QuarantineCondition {
                epoch: broker.epoch,
                stage: broker.stage(),
            }),
            ..Self::new(broker.id, stage, &reason)
        }
    }

    fn new(broker_id: BrokerId, stage: Option<Stage>, reason: &str) -> Self {
        Self {
            broker_id,
            stage,
            reason: reason.to_owned(),
            strikes: 0,
            automatic: None,
            keeps_leaders: false,
        }
    }

    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let (image, id) = (context.image, self.broker_id);
        let old = context.registered(id)?;
        if let Some(condition) = self.automatic {
            self.check_automatic(context, condition)?;
        }
        let (mut changes, mut keeps_partitions) = (Vec::new(), false);
        let keeps_leaders = self.keeps_leaders_of(old);
        if self.stage == Some(Stage::Quarantined) {
            // The controller repeats its request to move the transaction coordinators too.
            let origin = if self.automatic.is_some() && !old.is_quarantined() {
                Origin::Automatic
            } else {
                Origin::Manual
            };
            let assumed = quarantine::assuming_quarantine(image, id, origin, keeps_leaders);
            for partition in image.partitions_on_any(&[id]) {
                let revised = if kept_leaders::paused_leader(image, partition) != Some(id) {
                    quarantine::evict(&assumed, partition, id)
                } else if keeps_leaders {
                    keeps_partitions = true;
                    None
                } else {
                    let new = elect(&assumed, partition, |replica| image.is_running(replica));
                    revise(&assumed, partition, new)
                };
                let row: &Arc<_> = revised.as_ref().unwrap_or(partition);
                keeps_partitions |= quarantine::serves(row, id);
                changes.extend(revised.map(Change::PutPartition));
            }
        }
        let row = Arc::new(Broker {
            quarantine: self
                .quarantine(context, keeps_partitions, keeps_leaders)
                .map(Box::new),
            ..Broker::clone(old)
        });
        let mut after = image.clone();
        after.put_broker(&row);
        if !row.is_quarantined() {
            changes.extend(resume_paused(image, &after, id)?);
        }
        // A release is accepted during a hold, but must not move leadership then.
        if row.is_active() && !old.is_active() && image.active_holds().next().is_none() {
            changes.extend(take_over(&after, id));
        }
        let reply = Reply::SessionsChanged(SessionsChanged {
            brokers_changed: u32::from(row != *old),
            partitions_changed: count(changes.len()),
        });
        if row != *old {
            changes.insert(0, Change::PutBroker(row));
            changes.extend(move_to_active(
                image,
                &after.active_brokers(),
                context.wall_clock,
            ));
        }
        Ok(Decision::new(reply, changes))
    }

    fn keeps_leaders_of(&self, old: &Broker) -> bool {
        let is_start = self.stage == Some(Stage::Quarantined) && !old.is_quarantined();
        let inherited = (old.quarantine.as_ref()).is_some_and(|stored| stored.keeps_leaders);
        self.automatic.is_some()
            && if is_start {
                self.keeps_leaders
            } else {
                inherited
            }
    }

    fn quarantine(
        &self,
        context: &Context<'_>,
        keeps_partitions: bool,
        keeps_leaders: bool,
    ) -> Option<Quarantine> {
        let (stage, old) = (self.stage?, context.image.quarantine(self.broker_id));
        let same_reason = old.filter(|_| self.reason.is_empty());
        let same_stage = old.filter(|old| old.stage == stage);
        Some(Quarantine {
            stage,
            origin: self.automatic.map_or(Origin::Manual, |_| Origin::Automatic),
            reason: same_reason.map_or(&self.reason, |old| &old.reason).clone(),
            since: same_stage.map_or(context.wall_clock, |old| old.since),
            strikes: self.strikes,
            keeps_partitions,
            keeps_leaders,
        })
    }

    /// The controller decided on an older image, so the rules that make it safe are checked here.
    fn check_automatic(
        &self,
        context: &Context<'_>,
        condition: QuarantineCondition,
    ) -> Result<(), Rejection> {
        let (image, id) = (context.image, self.broker_id);
        let broker = context.broker(id, condition.epoch)?;
        let origin = |id: BrokerId| image.quarantine(id).map(|it| it.origin);
        let mut quarantined = image.quarantined_brokers().filter(|other| other.id != id);
        let is_complete = broker.is_quarantined() && !quarantine::keeps_coordinators(image, id);
        let assess = if broker.is_quarantined() {
            quarantine::assess_repeated
        } else {
            quarantine::assess
        };
        let rule = if origin(id) == Some(Origin::Manual) {
            "an administrator has quarantined the broker"
        } else if broker.stage() != condition.stage {
            "the broker's quarantine has changed"
        } else if self.stage != Some(Stage::Quarantined) || is_complete {
            return Ok(());
        } else if !broker.is_running() {
            "the broker is fenced or shutting down"
        } else if quarantined.any(|other| origin(other.id) == Some(Origin::Automatic)) {
            "the controller has already quarantined another broker"
        } else if assess(image, id).can_be_spared() {
            return Ok(());
        } else {
            "a partition needs the broker to reach its minimum ISR"
        };
        Err(Rejection::new(
            RejectionCode::InvalidRequest,
            "brokerId",
            id,
            rule,
        ))
    }
}

/// Returns the paused partitions to a broker whose quarantine has ended in `after`.
fn resume_paused(
    before: &Image,
    after: &Image,
    broker: BrokerId,
) -> Result<Vec<Change>, Rejection> {
    let paused = kept_leaders::paused(before, broker);
    if !paused.is_empty() && before.active_holds().next().is_some() {
        let rule = "the broker has paused partitions, which cannot resume until the hold ends";
        let code = RejectionCode::InvalidRequest;
        return Err(Rejection::new(code, "brokerId", broker, rule));
    }
    let resume = |old: &Arc<Partition>| {
        let new = LeaderAndIsr {
            leader: Some(broker),
            ..LeaderAndIsr::of(old)
        };
        revise(after, old, new).map(Change::PutPartition)
    };
    Ok(paused.into_iter().filter_map(resume).collect())
}

/// Lets a released broker replace the quarantined leaders that had no other clean candidate.
fn take_over(image: &Image, broker: BrokerId) -> impl Iterator<Item = Change> {
    let partitions = image.partitions_on_any(&[broker]).into_iter();
    partitions.filter_map(move |old| {
        let leader = old.leader.filter(|id| image.is_quarantined(*id))?;
        quarantine::evict(image, old, leader).map(Change::PutPartition)
    })
}

wire_struct! { SetQuarantine = SetQuarantine { broker_id, stage, reason, strikes, automatic, keeps_leaders } }
wire_struct! { QuarantineCondition = QuarantineCondition { epoch, stage } }
