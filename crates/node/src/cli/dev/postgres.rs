//! `dev --postgres`: runs a PostgreSQL server with one projection database per node.

use dmq_runtime::exit::Failure;
use dmq_store::local_postgres::PostgresServer;

use super::console;
use super::layout::Layout;
use crate::cli::{DevArgs, progress};

/// Starts the server if `--postgres` is set, and points each node at its database.
pub(super) async fn start(
    args: &DevArgs,
    layout: &mut Layout,
) -> Result<Option<PostgresServer>, Failure> {
    if !args.postgres {
        return Ok(None);
    }
    console::print_line("starting PostgreSQL");
    let _line = progress::step("waiting for PostgreSQL");
    let server = PostgresServer::start_in(&layout.data_dir.join("postgres"))
        .await
        .map_err(|error| Failure::failed(format!("--postgres: {error}")))?;
    for node in &mut layout.nodes {
        node.store_url = Some(server.url(&format!("dmq_node_{}", node.id)));
    }
    layout.database = Some(server.url("dmq_node_1"));
    Ok(Some(server))
}

/// Shuts down the server. Call this after the nodes have stopped.
pub(super) async fn stop(server: Option<PostgresServer>) {
    if let Some(mut server) = server
        && let Err(error) = server.stop().await
    {
        console::print_line(&format!("PostgreSQL did not shut down cleanly: {error}"));
    }
}
