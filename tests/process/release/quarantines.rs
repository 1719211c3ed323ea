//! Brokers that an admin has quarantined, each of which led a topic of its own.

use dmq_harness::local::{Quorum, Rest, report_in_sync, wait_until};
use serde_json::{Value, json};

use super::moves::clients;
use super::read;

pub(super) const IN_SNAPSHOT: u32 = 109;
pub(super) const IN_LOG: u32 = 110;

fn topic_of(broker: u32) -> String {
    format!("led-by-{broker}")
}

/// Starts the broker, and quarantines it with the `dmqctl` next to the server binary.
pub(super) async fn impose(quorum: &mut Quorum, broker: u32) -> anyhow::Result<()> {
    let (rest, shell) = clients(quorum).await?;
    let registration = json!({ "id": broker, "host": format!("sick-{broker}"), "port": 9092 });
    rest.post("/brokers", &registration).await?.success()?;
    wait_until("the broker is unfenced", async || {
        let path = format!("/heartbeat/{broker}");
        rest.post(&path, &json!({})).await?.success()?;
        let row = read(&rest, &format!("/brokers/{broker}")).await?;
        Ok((row["status"] == "ONLINE").then_some(()))
    })
    .await?;
    let topic = json!({ "topicName": topic_of(broker), "assignments": [[broker, 101, 102]] });
    rest.post("/topics", &topic).await?.success()?;
    let line = format!("dmqctl brokers quarantine {broker} --reason 'disk hangs'");
    shell.out(&line).map(drop)
}

pub(super) async fn list(rest: &Rest) -> anyhow::Result<Value> {
    Ok(read(rest, "/broker-health").await?["quarantines"].take())
}

/// Checks that each broker stays out of its ISR until it is released.
pub(super) async fn release_all(rest: &Rest) -> anyhow::Result<()> {
    for broker in [IN_SNAPSHOT, IN_LOG] {
        let topic = topic_of(broker);
        let rejected = report_in_sync(rest, &topic, 0).await?.text;
        assert!(rejected.contains("INELIGIBLE_REPLICA"), "{rejected}");
        let path = format!("/brokers/{broker}/quarantine");
        rest.delete(&path).await?.success()?;
        report_in_sync(rest, &topic, 0).await?.success()?;
    }
    assert_eq!(list(rest).await?, Value::Null);
    Ok(())
}
