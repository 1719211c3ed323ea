//! Provides what a suite needs, installs what is missing, and tells the tests where it is.

use std::ffi::OsString;
use std::path::PathBuf;

use anyhow::{Context as _, anyhow, ensure};

use super::table::{Need, Suite};
use crate::cluster::{self, Provider, Running};
use crate::{apt, chaos, image, process, release, s3, workspace};

/// Variables for the suite's tests.
pub(super) type Environment = Vec<(&'static str, OsString)>;

/// What has been provided so far. It lasts until the last suite is over.
pub(super) struct Means {
    provider: Option<Provider>,
    /// The one cluster of all suites, or why there is none.
    cluster: Option<Result<Running, String>>,
}

impl Means {
    /// `provider` is what the command line wants a cluster to be made of.
    pub(super) fn new(provider: Option<Provider>) -> Self {
        Self {
            provider,
            cluster: None,
        }
    }

    /// Everything that the suite needs, or why it cannot run.
    pub(super) fn provide(&mut self, suite: &Suite) -> anyhow::Result<Environment> {
        let mut environment = Environment::new();
        for need in suite.needs {
            match need {
                Need::Postgres => {
                    let folder = apt::postgres().context("no PostgreSQL")?;
                    environment.push(("DMQ_TEST_POSTGRES_BIN", folder.into()));
                }
                Need::Server => {
                    environment.push(("DMQ_METADATA_BIN", workspace::build_server()?.into()));
                }
                Need::FirstServer => {
                    environment.push(("DMQ_FIRST_RELEASE_BIN", release::first_server()?.into()));
                }
                Need::S3 => environment.push(("DMQ_TEST_S3_BIN", s3::server()?.into())),
                Need::Chaos => environment.extend(chaos::means()?),
                Need::Curl => apt::provide(&[("curl", "curl")])?,
                Need::Openssl => apt::provide(&[("openssl", "openssl")])?,
                Need::Browser => apt::provide(&[
                    ("chromium", "chromium"),
                    ("chromedriver", "chromium-driver"),
                ])?,
                Need::Prometheus => apt::provide(&[("prometheus", "prometheus")])?,
                Need::Helm => environment.push(path_with(cluster::helm()?)?),
                Need::Valgrind => valgrind()?,
                Need::Images => environment.extend(image::for_tests()?),
                Need::Kubernetes => environment.extend(self.kubernetes()?),
            }
        }
        Ok(environment)
    }

    /// Starts the cluster for the first suite that needs it. A start that failed is not tried again.
    fn kubernetes(&mut self) -> anyhow::Result<Environment> {
        let options = cluster::Options {
            nodes: 3,
            provider: self.provider,
            name: cluster_name(),
            kept_images: false,
            owned: true,
        };
        let start = || cluster::up(&options).map_err(|error| format!("{error:#}"));
        match self.cluster.get_or_insert_with(start) {
            Ok(running) => Ok(vec![
                ("KUBECONFIG", running.kubeconfig.clone().into()),
                path_with(running.bin.clone())?,
            ]),
            Err(why) => Err(anyhow!("no Kubernetes: {why}")),
        }
    }
}

impl Drop for Means {
    fn drop(&mut self) {
        if matches!(self.cluster, Some(Ok(_)))
            && let Err(error) = cluster::down(&cluster_name())
        {
            process::say(&format!("the cluster of the suites still runs: {error:#}"));
        }
    }
}

/// Another processor has other instructions, so their number says nothing.
fn valgrind() -> anyhow::Result<()> {
    let is_known = cfg!(target_arch = "x86_64");
    ensure!(is_known, "the stored counts are those of x86-64");
    apt::provide(&[("valgrind", "valgrind")])
}

/// Suites of two checkouts may run at the same time.
fn cluster_name() -> String {
    format!("ci-{}", std::process::id())
}

/// `PATH` with `folder` before all others.
fn path_with(folder: PathBuf) -> anyhow::Result<(&'static str, OsString)> {
    let folders = std::iter::once(folder).chain(apt::search_path());
    Ok(("PATH", std::env::join_paths(folders)?))
}
