//! `quorum certificates`: the TLS modes, certificates and CAs that each member has loaded.

use std::collections::BTreeMap;

use anyhow::ensure;
use dmq_api::rest::quorum::{MemberResponse, QuorumResponse};
use dmq_api::rest::security::{SecurityResponse, TlsResponse};
use futures::future::join_all;
use serde::Serialize;

use crate::connect::Connection;
use crate::output::{Format, joined, or_dash};
use crate::table::Table;

/// Number of hex digits of a fingerprint that the table shows without `--output wide`.
const SHORT_DIGITS: usize = 12;

#[derive(Serialize)]
struct Member {
    id: u32,
    reachable: bool,
    #[serde(flatten)]
    security: Option<SecurityResponse>,
}

/// Lists what the members in `view` have loaded, and then fails if any of them did not respond.
pub(crate) async fn run(
    connection: &Connection,
    view: &QuorumResponse,
    format: Format,
) -> anyhow::Result<()> {
    let outgoing = view.outgoing_voters.iter().flatten();
    let all = outgoing.chain(&view.voters).chain(&view.observers);
    // A node that is being replaced is a member twice, but runs only one process.
    let by_id: BTreeMap<u32, &MemberResponse> = all.map(|seen| (seen.id, seen)).collect();
    let members = join_all(by_id.into_values().map(|seen| member(connection, seen))).await;
    if format == Format::Name {
        let ids = members.iter().map(|member| vec![member.id.to_string()]);
        format.list(&members, &Table::new("ID", "", ids), "members")?;
    } else {
        let is_wide = format == Format::Wide;
        let rows = members.iter().flat_map(|member| member.rows(is_wide));
        let table = Table::new("ID PORT TLS CERTIFICATE TRUSTED-CAS", "", rows);
        format.list(&members, &table, "members")?;
    }
    let silent = members.iter().filter(|member| !member.reachable);
    let silent: Vec<u32> = silent.map(|member| member.id).collect();
    ensure!(
        silent.is_empty(),
        "the list is incomplete, because these members did not respond: {}",
        joined(&silent)
    );
    Ok(())
}

async fn member(connection: &Connection, seen: &MemberResponse) -> Member {
    let own: Option<QuorumResponse> = connection.ask_member(seen, "/quorum").await;
    Member {
        id: seen.id,
        reachable: own.is_some(),
        security: own.map(|own| own.security),
    }
}

impl Member {
    fn rows(&self, is_wide: bool) -> Vec<Vec<String>> {
        let id = self.id.to_string();
        let Some(security) = &self.security else {
            let cells = [id.as_str(), "-", "unreachable", "-", "-"];
            return vec![cells.map(str::to_owned).to_vec()];
        };
        let digits = if is_wide { usize::MAX } else { SHORT_DIGITS };
        let shorten = |fingerprint: &String| fingerprint.chars().take(digits).collect::<String>();
        let row = |port: &str, tls: &TlsResponse| {
            vec![
                id.clone(),
                port.to_owned(),
                tls.mode.as_str().to_owned(),
                or_dash(tls.certificate.as_ref().map(shorten)),
                joined(tls.authorities.iter().map(shorten)),
            ]
        };
        vec![
            row("peers", &security.peers),
            row("server", &security.server),
            row("management", &security.management),
        ]
    }
}
