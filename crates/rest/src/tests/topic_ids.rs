//! Tests ISR updates that identify the topic by id or by name.

use serde_json::{Value, json};

use super::controller::{ok, orders, send};
use super::fake::TestServer;

async fn id_of_orders(server: &TestServer) -> String {
    let topic = server.get("/topics/orders").await.json();
    format!("id:{}", topic["topicId"].as_str().unwrap())
}

async fn isr_of_orders(server: &TestServer) -> Value {
    server.get("/topics/orders/partitions/0").await.json()["isr"].take()
}

fn single(partition_epoch: u32, isr: &[u32]) -> Value {
    json!({
        "brokerId": 1, "brokerEpoch": 2, "leaderEpoch": 0, "partitionEpoch": partition_epoch,
        "isr": isr,
    })
}

fn batch(topic: &str, partition_epoch: u32, isr: &[u32]) -> Value {
    let item = json!({
        "topicName": topic, "partitionId": 0, "leaderEpoch": 0, "partitionEpoch": partition_epoch,
        "isr": isr,
    });
    json!({ "brokerId": 1, "brokerEpoch": 2, "partitions": [item] })
}

#[tokio::test]
async fn isr_update_by_topic_id_does_not_affect_a_recreated_topic() {
    let server = orders().await;
    let old = id_of_orders(&server).await;
    assert_eq!(
        server.json("DELETE", "/topics/orders", "").await.status,
        204
    );
    let again = json!({ "topicName": "orders", "assignments": [[1, 2]] });
    ok(&server, "POST", "/topics", again).await;

    let path = format!("/topics/{old}/partitions/0");
    let late = send(&server, "PATCH", &path, single(0, &[1])).await;
    late.assert_problem(404, "UNKNOWN_TOPIC_ID");
    let late = ok(&server, "POST", "/partitions:alter", batch(&old, 0, &[1])).await;
    assert_eq!(late["results"][0]["error"]["code"], "UNKNOWN_TOPIC_ID");
    assert_eq!(isr_of_orders(&server).await, json!([1, 2]));
}

#[tokio::test]
async fn isr_update_accepts_topic_id_or_name() {
    let server = orders().await;
    for (topic, epoch) in [(id_of_orders(&server).await, 0), ("orders".to_owned(), 2)] {
        let path = format!("/topics/{topic}/partitions/0");
        ok(&server, "PATCH", &path, single(epoch, &[1])).await;
        assert_eq!(isr_of_orders(&server).await, json!([1]));
        let expand = batch(&topic, epoch + 1, &[1, 2]);
        ok(&server, "POST", "/partitions:alter", expand).await;
        assert_eq!(isr_of_orders(&server).await, json!([1, 2]));
    }
}
