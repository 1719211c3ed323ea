//! The `features` subcommand.

use std::collections::BTreeMap;

use clap::Subcommand;
use dmq_api::rest::features::{FeaturesResponse, SetFeaturesRequest};
use http::Method;

use crate::connect::Connection;
use crate::output::{Format, key_values, or_dash, print_stderr};

#[derive(Subcommand)]
pub(crate) enum Command {
    /// Show the feature level and the enabled flags.
    #[command(alias = "describe")]
    Get,
    /// Raise the feature level, or enable and disable flags.
    Set(Set),
}

#[derive(clap::Args)]
pub(crate) struct Set {
    /// New feature level. It cannot be lowered afterwards.
    #[arg(long, value_name = "N", conflicts_with_all = ["on", "off"], required_unless_present_any = ["on", "off"])]
    level: Option<u32>,
    /// Enable a flag. May be repeated.
    #[arg(long, value_name = "FLAG")]
    on: Vec<String>,
    /// Disable a flag. May be repeated.
    #[arg(long, value_name = "FLAG")]
    off: Vec<String>,
    /// Show the result without changing anything.
    #[arg(long)]
    dry_run: bool,
}

impl Command {
    pub(crate) async fn run(self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        let features = match self {
            Self::Get => connection.read("/features").await?,
            Self::Set(args) => set(connection, args).await?,
        };
        format.one(&features, features.feature_level, || {
            let flags = Some(features.flags.join(", ")).filter(|flags| !flags.is_empty());
            key_values(&[
                ("Level", features.feature_level.to_string()),
                (
                    "Supported",
                    format!("{} to {}", features.supported_min, features.supported_max),
                ),
                ("Flags", or_dash(flags)),
            ])
        })
    }
}

async fn set(connection: &Connection, args: Set) -> anyhow::Result<FeaturesResponse> {
    if let Some(flag) = args.on.iter().find(|flag| args.off.contains(flag)) {
        anyhow::bail!("flag {flag} cannot be passed to both --on and --off");
    }
    let on = args.on.into_iter().map(|flag| (flag, true));
    let flags: BTreeMap<String, bool> = on
        .chain(args.off.into_iter().map(|flag| (flag, false)))
        .collect();
    let request = SetFeaturesRequest {
        feature_level: args.level,
        flags: args.level.is_none().then_some(flags),
    };
    let path = format!("/features?validateOnly={}", args.dry_run);
    let response = connection
        .client
        .write(Method::PUT, &path, Some(&request))
        .await?;
    if args.dry_run {
        print_stderr("Nothing was changed. The result would be:");
    }
    Ok(response.body)
}
