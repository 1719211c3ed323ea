//! Runs the surveys of a [`LeaderTransfer`], and commits their conclusions.

use std::time::Duration;

use dmq_controller::stalls::Timeouts;
use dmq_controller::transfers::{LeaderTransfer, Logs, TICK};
use dmq_metadata::{Command, TransferLeaders};
use tokio::time::sleep;

use super::{Controller, Tenure};
use crate::brokers::uptime;

/// Runs in every mode, because an earlier controller may have left partitions paused.
pub(super) async fn run(controller: Controller, tenure: Tenure, session_timeout: Duration) {
    let timeouts = Timeouts::new(session_timeout);
    let mut transfer = LeaderTransfer::default();
    loop {
        sleep(TICK).await;
        if tenure.handle.status().is_leadership_frozen {
            continue;
        }
        let view = tenure.handle.view();
        let applied = |broker| controller.activity.positions().applied_offset(broker);
        let Some(survey) = transfer.step(uptime(), &view.image, timeouts, applied) else {
            continue;
        };
        let logs = match &controller.brokers.log_ends {
            Some(client) => client.survey(&view.image, &survey).await,
            None => Logs::new(),
        };
        let Some(request) = survey.conclude(uptime(), &logs) else {
            continue;
        };
        match (tenure.commit(Command::TransferLeaders(request.clone()))).await {
            Ok(()) => log(&request),
            Err(error) => {
                tracing::warn!(%error, "failed to transfer the partitions of a quarantined broker");
            }
        }
    }
}

fn log(request: &TransferLeaders) {
    let leaders = || request.transfers.iter().map(|transfer| transfer.leader);
    let count = |wanted| leaders().filter(|leader| *leader == wanted).count();
    let (paused, returned) = (count(None), count(Some(request.broker_id)));
    tracing::info!(
        broker = request.broker_id.0,
        paused,
        moved = request.transfers.len() - paused - returned,
        returned,
        "compared the logs of a quarantined leader"
    );
}
