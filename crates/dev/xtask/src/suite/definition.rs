//! Types that describe a suite: its prerequisites, its lane, and its short and long forms.

use std::time::Duration;

use super::Options;
use crate::process::Timeouts;

/// A prerequisite of a suite.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    /// The PostgreSQL server binaries.
    Postgres,
    /// The connection pooler for PostgreSQL.
    PgBouncer,
    /// Python, and `openapi-python-client` in a virtual environment.
    OpenApiClient,
    /// Builds of the server and `dmqctl`.
    Server,
    /// Temporary files on tmpfs, if there is enough space. The tests assume a stable controller,
    /// and a stalled disk would cause a leader change.
    Memory,
    /// The binaries of the previous release, built from Git history.
    PreviousRelease,
    /// Images of the previous version's server and operator, built from Git history.
    LatestReleaseImages,
    /// The object stores and the proxy for backup tests.
    S3,
    /// A JDK, the oldest and the newest Apache Kafka, `kcat`, and tools that disturb connections.
    Kafka,
    /// A JDK, Kafka's own integration tests, and the tools that give them namespaces.
    KafkaTests,
    /// Runs all of Kafka's tests, instead of the short list.
    AllKafkaTests,
    /// Adds an image of the newest Apache Kafka to the clusters.
    KafkaImage,
    /// Network namespaces and fault injection tools.
    Chaos,
    /// `curl`, for the commands in the documentation.
    Curl,
    /// `jq`, for the commands in the guides.
    Jq,
    /// `openssl`, for creating test certificates.
    Openssl,
    /// `systemctl` and `systemd-analyze`, for the guides' unit file.
    Systemd,
    /// The pinned Helm version that the charts are tested with.
    Helm,
    /// Chromium and `chromedriver`.
    Browser,
    /// `prometheus` and `promtool`.
    Prometheus,
    /// Lua 5.1, for the Argo CD health checks.
    Lua,
    /// The container image archives, and the tools to build and run them.
    Images,
    /// `skopeo` and an OCI registry, to publish a release with `cargo xtask dist`.
    Publishing,
    /// mdBook and its plugin for diagrams, which `cargo xtask site` runs.
    Mdbook,
    /// The path of this binary.
    Xtask,
    /// A three-node cluster with the images preloaded, plus `kubectl`, `helm` and `helm3`. Only one
    /// module of tests uses a cluster at a time.
    Kubernetes,
    /// cert-manager's controllers and CRDs.
    CertManager,
    /// kstatus, with which Flux and Helm judge whether a resource is ready.
    Kstatus,
    /// The demo's binaries, kind, a Docker daemon and a node image. With `--provider kind`, the
    /// tests use the host's kind and Docker.
    Kind,
    /// Builds the images with the optimised production binaries.
    ReleaseBuild,
    /// Tests every crash point, instead of an eighth of them that rotates daily.
    AllCrashPoints,
}

impl Need {
    /// Whether this prerequisite of a long form is set up to run only the test with this name.
    fn is_for(self, test: &str) -> bool {
        match self {
            Self::ReleaseBuild => false,
            Self::PreviousRelease | Self::LatestReleaseImages => {
                test.contains("upgrade::") || test.starts_with("soak::random_rounds")
            }
            Self::Kind => test.starts_with("demo::kind"),
            Self::CertManager => test.starts_with("secure::") || test.contains("cert_manager"),
            Self::KafkaImage => test.starts_with("kafka::"),
            Self::Prometheus => test.starts_with("kafka::upgrade"),
            _ => true,
        }
    }
}

/// A group of suites. The two lanes run concurrently.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lane {
    /// CPU-bound suites, which run at the lowest priority.
    Computing,
    /// Suites that start real processes or pods, which run one at a time.
    Nodes,
}

/// The short or long variant of a suite.
#[derive(Debug)]
pub(super) struct Form {
    /// The expected duration, which randomised tests use as their CPU time budget. A suite may run
    /// longer, up to [`Suite::timeouts`].
    pub(super) time: Duration,
    /// Prerequisites in addition to [`Suite::needs`].
    pub(super) needs: &'static [Need],
    /// Arguments for each test binary, such as a test name filter.
    pub(super) arguments: &'static [&'static str],
}

impl Form {
    /// Returns a form that runs all of the suite's tests.
    pub(super) const fn whole(seconds: u64) -> Self {
        Self {
            time: Duration::from_secs(seconds),
            needs: &[],
            arguments: &[],
        }
    }
}

/// A named group of tests that `cargo xtask test` can run.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the columns of a table")]
pub(super) struct Suite {
    pub(super) name: &'static str,
    pub(super) about: &'static str,
    /// Prerequisites of both forms.
    pub(super) needs: &'static [Need],
    /// Arguments that keep both forms from repeating what `cargo test` runs.
    pub(super) filters: &'static [&'static str],
    /// Whether `cargo xtask test` runs its short form by default.
    pub(super) quick: bool,
    pub(super) long: Form,
    /// The reduced form that CI runs, if there is one. A long randomised run starts with the same
    /// seeds as the short one.
    pub(super) short: Option<Form>,
    /// Whether it tries seeds until its time is up. `--minutes` and `--seed` apply to these suites.
    pub(super) is_randomised: bool,
    /// Whether its long form needs an optimised build, as that of every randomised suite does.
    pub(super) is_optimised: bool,
    /// Whether even its short form needs the simulated crates optimised.
    pub(super) is_simulator: bool,
    /// Whether its tests report their progress, so that their output must not be captured.
    pub(super) shows_output: bool,
    /// The number of concurrent tests per binary. `None` uses the test runner's default.
    pub(super) threads: Option<usize>,
    /// The slow modules of a Kubernetes suite, which start first so that none is left running alone
    /// at the end.
    pub(super) longest: &'static [&'static str],
}

/// Defaults for a CPU-bound suite with no prerequisites and no output.
pub(super) const PLAIN: Suite = Suite {
    name: "",
    about: "",
    needs: &[],
    filters: &[],
    quick: false,
    long: Form::whole(0),
    short: None,
    is_randomised: false,
    is_optimised: false,
    is_simulator: false,
    shows_output: false,
    threads: None,
    longest: &[],
};

impl Suite {
    pub(super) fn lane(&self) -> Lane {
        if self.needs.is_empty() {
            Lane::Computing
        } else {
            Lane::Nodes
        }
    }

    pub(super) fn form(&self, options: &Options) -> &Form {
        let short = self.short.as_ref().filter(|_| options.is_short());
        short.unwrap_or(&self.long)
    }

    pub(super) fn needs(&self, options: &Options) -> impl Iterator<Item = Need> {
        let tests = &options.tests;
        let is_used = |need: &&Need| tests.is_empty() || tests.iter().any(|it| need.is_for(it));
        let more = self.form(options).needs.iter().filter(is_used);
        self.needs.iter().chain(more).copied()
    }

    pub(super) fn wants(&self, need: Need, options: &Options) -> bool {
        self.needs(options).any(|wanted| wanted == need)
    }

    /// Whether the suite is an xtask subcommand instead of test binaries.
    pub(super) fn is_command(&self) -> bool {
        ["lint", "mutants"].contains(&self.name)
    }

    /// Returns when one of the suite's processes is considered hung. A test binary prints a line
    /// whenever a test ends, so the idle timeout applies to each test.
    pub(super) fn timeouts(&self, search: Duration) -> Timeouts {
        let mut total = search.max(self.long.time) * 4 + Duration::from_mins(3);
        // Above the longest timeout inside a test, which gives a better message.
        let mut idle = Duration::from_mins(12);
        if self.is_randomised {
            idle += search * 2;
        }
        // The other lane has priority and may starve this one.
        if self.lane() == Lane::Computing {
            total += Duration::from_mins(40);
        }
        Timeouts {
            total,
            // A compiler can be quiet for longer than a test.
            idle: if self.is_command() { total } else { idle },
        }
    }
}
