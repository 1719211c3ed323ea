//! Quarantines a broker over REST.

use dmq_harness::local::{Quorum, QuorumOptions};
use serde_json::{Value, json};

const PATH: &str = "/brokers/103/quarantine";
const HEALTH: &str = "/broker-health?consistency=linearizable";

#[tokio::test]
#[ignore = "needs a server: cargo xtask test api"]
async fn quarantine_rejects_bad_input_and_lasts_until_its_release() -> anyhow::Result<()> {
    let mut quorum = Quorum::with_sample_data(QuorumOptions::of(1)).await?;
    let rest = quorum.rest(1)?;
    for query in ["", "?validateOnly=true"] {
        for (body, field) in [
            (json!({"reason": "é".repeat(257)}), "reason"),
            (json!({"reason": "two\nlines"}), "reason"),
            (json!({"reason": []}), "reason"),
            (json!({"dryRun": true}), "dryRun"),
        ] {
            let got = rest.put(&format!("{PATH}{query}"), &body).await?;
            assert!(got.status == 400 || got.status == 422, "{}", got.text);
            assert!(got.text.contains(field), "{}", got.text);
        }
        let unknown = format!("/brokers/9/quarantine{query}");
        assert_eq!(rest.put(&unknown, &json!({})).await?.status, 404);
    }
    assert_eq!(rest.delete("/brokers/9/quarantine").await?.status, 404);
    assert_eq!(
        rest.get(HEALTH).await?.success()?.json["quarantines"],
        Value::Null
    );

    for moved in [1, 0] {
        let done = rest
            .put(PATH, &json!({"reason": "disk"}))
            .await?
            .success()?;
        assert_eq!(done.number("movedLeaders")?, moved);
        assert_eq!(done.json["keptPartitions"], json!(["sessions-1"]));
    }
    let before = rest.get(HEALTH).await?.json;
    assert_eq!(before["quarantines"][0]["reason"], "disk");
    let registered = rest.get("/brokers/103").await?.number("registeredAt")?;
    assert!(before["quarantines"][0]["sinceMs"].as_u64() >= Some(registered));
    assert_eq!(before["offlinePartitions"], 0);

    quorum.node(1)?.kill()?;
    quorum.node(1)?.start()?;
    quorum.node(1)?.wait_until_ready().await?;
    quorum.post("/heartbeat/103", &json!({})).await?;
    let rest = quorum.rest(1)?;
    assert_eq!(rest.get(HEALTH).await?.json, before);
    for _ in 0..2 {
        assert_eq!(rest.delete(PATH).await?.status, 204);
    }
    assert_eq!(
        rest.get(HEALTH).await?.success()?.json["quarantines"],
        Value::Null
    );
    Ok(())
}
