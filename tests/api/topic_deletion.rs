//! `delete.topic.enable=false` protects topics from every kind of REST request.

use dmq_harness::local::{Quorum, QuorumOptions};
use dmq_harness::terminal::Shell;
use serde_json::json;

#[tokio::test]
#[ignore = "needs a server: cargo xtask test api"]
async fn topic_cannot_be_deleted_while_deletion_is_disabled() -> anyhow::Result<()> {
    let mut quorum = Quorum::with_sample_data(QuorumOptions::of(1)).await?;
    let rest = quorum.rest(1)?;
    let shell = Shell::new(&format!("http://127.0.0.1:{}", quorum.node(1)?.rest_port))?;
    shell.out("dmqctl configs set brokers default delete.topic.enable=false")?;

    let delete = "dmqctl topics delete orders";
    let printed = shell.exits(1, delete)?;
    assert!(printed.contains("delete.topic.enable"), "{printed}");
    let operations = json!([{ "deleteTopic": { "topicName": "orders" } }]);
    let transaction = rest.post("/txn", &json!({ "then": operations })).await?;
    assert_eq!(transaction.status, 409);
    let batch = json!({ "operations": operations });
    assert_eq!(
        rest.post("/topics:batch", &batch).await?.number("failed")?,
        1
    );
    rest.get("/topics/orders").await?.success()?;

    shell.out("dmqctl configs unset brokers default delete.topic.enable")?;
    shell.out(delete)?;
    assert_eq!(rest.get("/topics/orders").await?.status, 404);
    Ok(())
}
