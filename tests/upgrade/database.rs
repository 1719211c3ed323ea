//! The previous release and this build take turns with one PostgreSQL database.

use dmq_harness::local::{Postgres, Quorum, QuorumOptions, wait_until};
use serde_json::json;

use crate::previous_server;

/// The two versions escape a name such as `jörg` differently.
#[tokio::test]
#[ignore = "needs real nodes of the previous release: cargo xtask test upgrade"]
async fn latin1_database_follows_an_upgrade_and_a_rollback() -> anyhow::Result<()> {
    let (old, server) = (previous_server()?, Postgres::start().await?);
    let create = "CREATE DATABASE old TEMPLATE template0 ENCODING 'LATIN1'";
    server.query("postgres", create)?;
    let options = QuorumOptions::of(1).with("store.url", server.tcp_url("old"));
    let mut quorum = Quorum::prepare(&options).await?;
    let versions = [Some(&*old), None, Some(&*old), None];
    for (rate, program) in (1..).zip(versions) {
        quorum.node(1)?.set_program(program);
        quorum.start_all()?;
        quorum.controller().await?;
        let quota = json!({"set": {"controller_mutation_rate": rate}});
        let rest = quorum.rest(1)?;
        let path = "/configs/users/j%C3%B6rg";
        rest.patch(path, &quota).await?.success()?;
        // An update that misses the old row leaves two.
        let rates = "SELECT string_agg(value, ',') FROM cluster_properties \
                     WHERE scope LIKE 'users/%'";
        wait_until("the database has only the new quota", async || {
            let found = server.query("old", rates).unwrap_or_default();
            Ok((found == rate.to_string()).then_some(()))
        })
        .await?;
        quorum.node(1)?.stop().await?;
    }
    Ok(())
}
