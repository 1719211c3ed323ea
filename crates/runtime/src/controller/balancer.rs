//! Commits the elections of the [`Balancer`].

use dmq_controller::balancer::{Balancer, TICK};

use super::{Moment, Tenure};
use crate::brokers::{blocking, uptime};

pub async fn run(tenure: Tenure) {
    let mut balancer = Balancer::new(uptime());
    loop {
        tokio::time::sleep(TICK).await;
        let moment = Moment::of(&tenure.handle);
        let stepped = blocking(move || (balancer.step(moment.local()), balancer)).await;
        let rounds;
        (rounds, balancer) = stepped.unwrap_or_else(|error| {
            tracing::warn!(error, "failed to check the partitions' leaders; retrying");
            (Vec::new(), Balancer::new(uptime()))
        });
        for round in rounds {
            let kind = round.kind;
            tracing::info!(partitions = round.partitions, "electing {kind} leaders");
            if let Err(error) = tenure.commit_all(round.commands).await {
                tracing::warn!(%error, "failed to elect {kind} leaders");
            }
        }
    }
}
