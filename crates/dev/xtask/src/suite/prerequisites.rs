//! Installs or builds the prerequisites of a suite, and passes their locations to the tests.

use std::ffi::OsString;
use std::path::PathBuf;

use anyhow::{Context as _, anyhow};

use super::definition::{Need, Suite};
use super::{Options, memory, selection};
use crate::cluster::{self, Provider, RunningCluster};
use crate::release::Release;
use crate::workspace::{SERVER_BINARY, TEST_PROFILE};
use crate::{apt, chaos, image, process, s3, workspace};

/// Environment variables for a suite's tests.
pub(super) type Environment = Vec<(&'static str, OsString)>;

/// Selects the crash points to test. A value set by the user takes precedence.
const CRASH_POINTS: &str = "DMQ_CRASH_POINTS";

/// Selects the tests of the `conformance` suite. A value set by the user takes precedence.
const KAFKA_TESTS: &str = "DMQ_CONFORMANCE_TESTS";

/// The default number of local clusters, which is enough to keep two cores busy.
const LOCAL_CLUSTERS: u8 = 2;

/// The prerequisites set up so far. Dropping this value stops the clusters.
pub(super) struct Prerequisites<'a> {
    options: &'a Options,
    profile: &'static str,
    /// The same for all suites in a run, since they share the clusters.
    images: image::Contents,
    provider: Provider,
    clusters_wanted: u8,
    /// The environment variables of each satisfied prerequisite.
    satisfied: Vec<(Need, Environment)>,
    /// Each cluster that was started, or its startup error.
    clusters: Vec<Result<RunningCluster, String>>,
}

impl<'a> Prerequisites<'a> {
    pub(super) fn new(suites: &[&Suite], options: &'a Options) -> Self {
        let is_wanted = |need| suites.iter().any(|suite| suite.wants(need, options));
        let provider = Provider::or_default(options.provider);
        let usual = match provider {
            // The short form has too few tests to repay the start of a second cluster.
            Provider::Local if options.tests.is_empty() && !options.is_short() => LOCAL_CLUSTERS,
            Provider::Local | Provider::Kind => 1,
        };
        Self {
            options,
            profile: selection::profile(suites, options),
            images: image::Contents {
                release: is_wanted(Need::ReleaseBuild),
                // Without Git history, only the suites that need this release are skipped.
                with_latest_release: is_wanted(Need::LatestReleaseImages)
                    && Release::NEWEST.is_in_history(),
                with_kafka: is_wanted(Need::KafkaImage),
            },
            provider,
            clusters_wanted: options.clusters.unwrap_or(usual),
            satisfied: Vec::new(),
            clusters: Vec::new(),
        }
    }

    /// Sets up a suite's prerequisites and returns its environment, or one per cluster. The error
    /// explains why the suite cannot run.
    pub(super) fn provide(&mut self, suite: &Suite) -> anyhow::Result<Vec<Environment>> {
        let mut common = Environment::new();
        for need in suite.needs(self.options) {
            if self
                .satisfied
                .iter()
                .all(|(satisfied, _)| *satisfied != need)
            {
                self.satisfied.push((
                    need,
                    satisfy(need, self.images, self.profile, self.provider)?,
                ));
            }
            let satisfied = self
                .satisfied
                .iter()
                .filter(|(satisfied, _)| *satisfied == need);
            common.extend(satisfied.flat_map(|(_, variables)| variables.clone()));
        }
        if !suite.wants(Need::Kubernetes, self.options) {
            return Ok(vec![common]);
        }
        let numbers = 0..self.clusters_wanted;
        let with_cluster = |number| Ok([common.clone(), self.cluster(number)?].concat());
        numbers.map(with_cluster).collect()
    }

    /// Starts a cluster on first use. A failed start is not retried.
    fn cluster(&mut self, number: u8) -> anyhow::Result<Environment> {
        if self.clusters.len() == usize::from(number) {
            let started = cluster::up(&cluster::Options {
                nodes: 3,
                provider: Some(self.provider),
                node_image: self.options.node_image.clone(),
                name: cluster_name(number),
                kept_images: false,
                images: self.images,
                owned: true,
            });
            let started = started.map_err(|error| format!("{error:#}"));
            self.clusters.push(started);
        }
        let running = self.clusters[usize::from(number)].as_ref();
        let running = running.map_err(|why| anyhow!("Kubernetes is not available: {why}"))?;
        let mut environment = vec![
            ("KUBECONFIG", running.kubeconfig.clone().into()),
            path_with(running.path()?)?,
            // These cut the CPU time of `kubectl` and `helm` by a quarter. The cluster's components
            // use them too.
            ("GOGC", "300".into()),
            ("GOMAXPROCS", "1".into()),
        ];
        environment.extend((running.network.clone()).map(|it| (cluster::NETWORK, it.into())));
        Ok(environment)
    }
}

impl Drop for Prerequisites<'_> {
    fn drop(&mut self) {
        for (number, cluster) in (0..).zip(&self.clusters) {
            if cluster.is_ok()
                && let Err(error) = cluster::down(&cluster_name(number))
            {
                process::say(&format!("failed to stop a test cluster: {error:#}"));
            }
        }
    }
}

/// Installs or builds a prerequisite, and returns the environment variables that point to it.
fn satisfy(
    need: Need,
    images: image::Contents,
    profile: &str,
    provider: Provider,
) -> anyhow::Result<Environment> {
    let path = |name, path: PathBuf| vec![(name, path.into())];
    let install = |binaries| apt::provide(binaries).map(|()| Environment::new());
    Ok(match need {
        Need::Postgres => path("DMQ_TEST_POSTGRES_BIN", postgres()?),
        Need::PgBouncer => path("DMQ_TEST_PGBOUNCER_BIN", dmq_testenv::tools::pgbouncer()?),
        Need::OpenApiClient => path(
            "DMQ_TEST_OPENAPI_CLIENT_BIN",
            dmq_testenv::tools::openapi_python_client()?,
        ),
        Need::Server => path("DMQ_METADATA_BIN", workspace::build_server(profile)?),
        Need::Memory => {
            memory::directory().map_or_else(Vec::new, |directory| path("TMPDIR", directory))
        }
        Need::PreviousRelease => path(Release::NEWEST.variable, Release::NEWEST.server()?),
        Need::LatestReleaseImages => Release::NEWEST.operator().map(|_| Environment::new())?,
        Need::S3 => {
            install(&[("tinyproxy", "tinyproxy-bin")])?;
            let servers = s3::servers()?.map(|(name, binary)| path(name, binary));
            servers.concat()
        }
        Need::Kafka => {
            let homes = dmq_testenv::kafka::distributions()?;
            let tools = [("ss", "iproute2"), ("nft", "nftables"), ("socat", "socat")];
            let homes = homes.map(|(name, home)| path(name, home)).concat();
            [homes, install(&tools)?].concat()
        }
        Need::KafkaTests => {
            let tools = [("ip", "iproute2"), ("unshare", "util-linux")];
            let home = dmq_testenv::kafka::integration_tests()?;
            [path("DMQ_TEST_KAFKA_TESTS", home), install(&tools)?].concat()
        }
        Need::AllKafkaTests => all_unless_set(KAFKA_TESTS),
        Need::Chaos => chaos::prerequisites(profile)?,
        Need::Curl => install(&[("curl", "curl")])?,
        Need::Jq => install(&[("jq", "jq")])?,
        Need::Openssl => install(&[("openssl", "openssl")])?,
        Need::Systemd => install(&[("systemd-analyze", "systemd")])?,
        Need::Browser => install(&[
            ("chromium", "chromium"),
            ("chromedriver", "chromium-driver"),
        ])?,
        Need::Prometheus => install(&[("prometheus", "prometheus")])?,
        Need::Lua => install(&[("lua5.1", "lua5.1")])?,
        Need::Helm => {
            let helm = dmq_testenv::tools::helm()?;
            vec![path_with(helm.parent().map(PathBuf::from))?]
        }
        Need::CertManager => cluster::addons::cert_manager().map(|(name, it)| path(name, it))?,
        Need::Kstatus => cluster::addons::kstatus().map(|(name, it)| path(name, it))?,
        Need::Images => image::for_tests(images)?,
        Need::Kind => demo(images, provider)?,
        Need::Publishing => {
            apt::provide(&[("skopeo", "skopeo")])?;
            path("DMQ_TEST_REGISTRY_BIN", dmq_testenv::tools::registry()?)
        }
        Need::Mdbook => {
            dmq_testenv::tools::mdbook()?;
            dmq_testenv::tools::mdbook_mermaid().map(|_| Environment::new())?
        }
        Need::Xtask => path("DMQ_XTASK_BIN", process::own_executable().into()),
        Need::AllCrashPoints => all_unless_set(CRASH_POINTS),
        // For clients outside the cluster.
        Need::KafkaImage => path(
            "DMQ_TEST_KAFKA_NEWEST",
            dmq_testenv::kafka::install(dmq_testenv::kafka::NEWEST)?,
        ),
        // Variables are set per cluster, and the release build only affects the images.
        Need::Kubernetes | Need::ReleaseBuild => Environment::new(),
    })
}

fn demo(images: image::Contents, provider: Provider) -> anyhow::Result<Environment> {
    // The demo uses the test build, which release images do not provide. Its tests print nothing
    // while it runs, so they would seem to hang if it had to compile.
    if images.release {
        workspace::build(TEST_PROFILE, &[SERVER_BINARY, "dmqctl", "dmq-operator"])?;
    }
    match provider {
        Provider::Local => cluster::offline_kind(),
        Provider::Kind => Ok(Environment::new()),
    }
}

fn postgres() -> anyhow::Result<PathBuf> {
    apt::postgres().context("PostgreSQL is not available")
}

fn all_unless_set(variable: &'static str) -> Environment {
    let value = std::env::var_os(variable).unwrap_or_else(|| "all".into());
    vec![(variable, value)]
}

/// Includes the PID, because tests from two checkouts may run at the same time.
fn cluster_name(number: u8) -> String {
    format!("ci-{}-{number}", std::process::id())
}

/// Returns `PATH` with the given directories prepended.
fn path_with(first: impl IntoIterator<Item = PathBuf>) -> anyhow::Result<(&'static str, OsString)> {
    let directories = first.into_iter().chain(apt::search_path());
    Ok(("PATH", std::env::join_paths(directories)?))
}
