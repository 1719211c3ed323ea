//! A web page cannot use a node without accounts through a browser on the same machine.

use dmq_api::rest::PREFIX;
use dmq_harness::local::{Quorum, QuorumOptions, Rest, free_port, start_fake_brokers, wait_until};
use reqwest::Method;
use serde_json::json;

const OTHER_HOST: (&str, &str) = ("host", "other.test");
const OTHER_ORIGIN: (&str, &str) = ("origin", "http://other.test");

/// Sends `METHOD PATH` to the API.
async fn status(rest: &Rest, request: &str, headers: &[(&str, &str)]) -> anyhow::Result<u16> {
    let (method, path) = request.split_once(' ').unwrap_or_default();
    let path = format!("{PREFIX}{path}");
    Ok(rest
        .send(method.parse()?, &path, None, headers)
        .await?
        .status)
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn foreign_host_or_origin_is_rejected_on_every_port() -> anyhow::Result<()> {
    let (controller_port, management_port) = (free_port()?, free_port()?);
    let options = QuorumOptions::of(1)
        .with_long_sessions()
        .with("server.controller-port", controller_port.to_string())
        .with("management.port", management_port.to_string());
    let mut quorum = Quorum::prepare(&options).await?;
    quorum.start_all()?;
    quorum.controller().await?;
    let rest = quorum.rest(1)?;
    start_fake_brokers(&rest).await?;
    let topic = json!({"topicName": "orders", "numPartitions": 1, "replicationFactor": 1});
    rest.post("/topics", &topic).await?.success()?;

    let (forwarding, management) = (Rest::new(controller_port)?, Rest::new(management_port)?);
    for headers in [
        &[OTHER_HOST][..],
        &[OTHER_ORIGIN],
        &[OTHER_HOST, OTHER_ORIGIN],
    ] {
        for request in [
            "GET /quorum/snapshots/latest",
            "GET /topics",
            "DELETE /topics/orders",
        ] {
            assert_eq!(status(&rest, request, headers).await?, 403, "{request}");
            assert_eq!(status(&forwarding, request, headers).await?, 403);
        }
        for (port, path) in [(&rest, "/"), (&rest, "/none"), (&management, "/metrics")] {
            let response = port.send(Method::GET, path, None, headers).await?;
            assert_eq!(response.code(), "FORBIDDEN", "{path}");
        }
    }
    // A forwarded port has a number of its own.
    let own = [("host", "localhost:1"), ("origin", "http://localhost:1")];
    assert_eq!(
        status(&rest, "GET /quorum/snapshots/latest", &own).await?,
        200
    );
    assert!(status(&rest, "DELETE /topics/orders", &own).await? < 300);
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn insecure_node_serves_a_sidecar_but_not_as_the_admin() -> anyhow::Result<()> {
    let mut quorum = Quorum::start(&QuorumOptions::of(1).with("insecure", "true")).await?;
    let rest = quorum.rest(1)?;
    assert_eq!(status(&rest, "GET /topics", &[OTHER_HOST]).await?, 200);
    assert_eq!(
        status(&rest, "GET /quorum/snapshots/latest", &[OTHER_HOST]).await?,
        403
    );
    let delete = "DELETE /topics/none";
    assert_eq!(status(&rest, delete, &[OTHER_HOST]).await?, 404);
    assert_eq!(
        status(&rest, delete, &[OTHER_HOST, OTHER_ORIGIN]).await?,
        403
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn request_is_forwarded_to_a_controller_that_does_not_know_its_host() -> anyhow::Result<()> {
    let mut quorum = Quorum::of_three().await?;
    let controller = quorum.controller().await?;
    let (follower, port) = (quorum.others(controller)[0], free_port()?);
    let node = quorum.node(follower)?;
    node.stop().await?;
    node.set("server.advertised-url", "http://other.test");
    node.set("server.controller-port", &port.to_string());
    node.start()?;
    node.wait_until_ready().await?;
    let (request, page) = (
        "GET /topics?consistency=linearizable",
        [OTHER_HOST, OTHER_ORIGIN],
    );
    assert_eq!(
        status(&quorum.rest(controller)?, request, &page).await?,
        403
    );
    let forwarded = wait_until("the follower reaches the controller", async || {
        let status = status(&Rest::new(port)?, request, &page).await?;
        Ok((status != 503).then_some(status))
    });
    assert_eq!(forwarded.await?, 200);
    Ok(())
}
