//! Defines the test suites: their scope, prerequisites, and short and long forms.

use super::definition::{Form, Need, PLAIN, Suite};

/// Within each lane, suites start in this order.
pub(super) const SUITES: [Suite; 27] = [
    Suite {
        name: "operator",
        about: "exhaustive searches and random walks of the operator's decisions",
        filters: &["::exhaustive::", "::walk::", "in_any_order_of_events"],
        quick: true,
        long: Form::whole(60),
        // `cargo test` still samples the searches that start in the middle of an operation.
        short: Some(Form {
            arguments: &[
                "--skip=_is_safe_after_",
                "--skip=_is_safe_before_",
                "--skip=_is_safe_while_",
            ],
            ..Form::whole(60)
        }),
        is_randomised: true,
        ..PLAIN
    },
    // Single-threaded, so it starts early to avoid leaving a core idle at the end.
    Suite {
        name: "fuzz",
        about: "corpus replay and mutated inputs for every decoder",
        quick: true,
        long: Form::whole(180),
        short: Some(Form::whole(60)),
        is_randomised: true,
        shows_output: true,
        // Memory use is measured for the whole process.
        threads: Some(1),
        ..PLAIN
    },
    Suite {
        name: "log",
        about: "the log with every byte damaged, and every subset of unsynced data lost",
        filters: &[
            "subsets::",
            "bit_flip_never_loses",
            "bit_flip_after_kill",
            "wrong_length_is_rejected",
            "_byte_is_detected",
            "_bit_is_detected",
        ],
        quick: true,
        long: Form::whole(120),
        is_simulator: true,
        ..PLAIN
    },
    Suite {
        name: "walker",
        about: "random walks through the Raft core, checking the safety invariants",
        filters: &["--ignored"],
        quick: true,
        long: Form::whole(120),
        short: Some(Form::whole(10)),
        is_randomised: true,
        is_simulator: true,
        shows_output: true,
        ..PLAIN
    },
    Suite {
        name: "sim",
        about: "full nodes on a simulated disk and network, with crashes, data loss and partitions",
        filters: &["--ignored"],
        quick: true,
        long: Form::whole(240),
        short: Some(Form::whole(20)),
        is_randomised: true,
        is_simulator: true,
        shows_output: true,
        ..PLAIN
    },
    Suite {
        name: "model",
        about: "every state of small clusters, checked for lost records",
        filters: &["--ignored"],
        long: Form::whole(600),
        short: Some(Form {
            arguments: &["short::"],
            ..Form::whole(90)
        }),
        is_simulator: true,
        shows_output: true,
        // A search can take 3 GiB.
        threads: Some(1),
        ..PLAIN
    },
    Suite {
        name: "tools",
        about: "unit tests of the development tools",
        long: Form::whole(60),
        ..PLAIN
    },
    Suite {
        name: "lint",
        about: "formatting, Clippy, crate layering, repository conventions, generated files, \
             other platforms, workflows and dependencies",
        long: Form::whole(480),
        ..PLAIN
    },
    Suite {
        name: "mutants",
        about: "mutation testing: the tests must catch every mutant",
        long: Form::whole(600),
        // These mutants only require recompiling the Raft core.
        short: Some(Form {
            arguments: &["--found-by=raft/scenarios"],
            ..Form::whole(120)
        }),
        shows_output: true,
        ..PLAIN
    },
    Suite {
        name: "store",
        about: "the SQL projection on a real PostgreSQL server",
        needs: &[Need::Postgres],
        quick: true,
        long: Form::whole(90),
        ..PLAIN
    },
    Suite {
        name: "api",
        about: "the REST API on real nodes: response formats, errors, invalid input and OpenAPI",
        needs: &[Need::Server, Need::Memory],
        quick: true,
        long: Form::whole(90),
        threads: Some(2),
        ..PLAIN
    },
    Suite {
        name: "process",
        about: "real nodes that are killed, paused, partitioned and restarted",
        needs: &[
            Need::Server,
            Need::Memory,
            Need::Postgres,
            Need::Openssl,
            Need::Curl,
        ],
        quick: true,
        long: Form::whole(300),
        // These tests mostly wait for elections and timeouts.
        threads: Some(4),
        ..PLAIN
    },
    Suite {
        name: "tour",
        about: "the commands in the quickstart and the guides, run as a user would",
        needs: &[
            Need::Server,
            Need::Memory,
            Need::Curl,
            Need::Jq,
            Need::Xtask,
            Need::Postgres,
            Need::Openssl,
            Need::Systemd,
        ],
        quick: true,
        long: Form::whole(120),
        threads: Some(1),
        ..PLAIN
    },
    Suite {
        name: "ctl",
        about: "dmqctl against real nodes, both piped and in a terminal",
        needs: &[Need::Server, Need::Memory, Need::Openssl],
        quick: true,
        long: Form::whole(60),
        threads: Some(2),
        ..PLAIN
    },
    Suite {
        name: "chart",
        about: "rendered output of the Helm charts, and helm lint",
        needs: &[Need::Helm],
        quick: true,
        long: Form::whole(60),
        ..PLAIN
    },
    Suite {
        name: "s3",
        about: "backups to S3 servers and an Azure emulator, also through a proxy",
        needs: &[Need::Server, Need::S3, Need::Curl, Need::Openssl],
        long: Form::whole(60),
        ..PLAIN
    },
    // The clients need a free core, so this suite must finish before the other lane compiles.
    Suite {
        name: "chaos",
        about: "real nodes in separate namespaces under fault injection, with checked client \
             histories",
        needs: &[Need::Chaos],
        long: Form::whole(300),
        short: Some(Form {
            arguments: &["three_nodes_with_sqlite"],
            ..Form::whole(150)
        }),
        is_randomised: true,
        shows_output: true,
        threads: Some(1),
        ..PLAIN
    },
    Suite {
        name: "kafka",
        about: "Apache Kafka's brokers, clients and tools on a real quorum, also under faults",
        needs: &[Need::Server, Need::Memory, Need::Kafka, Need::Openssl],
        long: Form {
            needs: &[
                Need::KafkaTests,
                Need::PreviousRelease,
                Need::Curl,
                Need::Jq,
                Need::Systemd,
            ],
            ..Form::whole(8400)
        },
        short: Some(Form {
            arguments: &[
                "mixed_cluster",
                "drain_and_rebalance",
                "fenced_at_once",
                "stray_process",
                "port_metrics",
                "overtakes",
                "migration_with_sasl_plain",
                "known_overlaps",
                "busy_topic_returns",
                "commits_meanwhile",
            ],
            ..Form::whole(180)
        }),
        is_optimised: true,
        shows_output: true,
        threads: Some(1),
        ..PLAIN
    },
    Suite {
        name: "conformance",
        about: "Apache Kafka's own integration tests, with real nodes as the controllers",
        needs: &[Need::Server, Need::Memory, Need::KafkaTests],
        long: Form {
            needs: &[Need::AllKafkaTests],
            ..Form::whole(2700)
        },
        short: Some(Form::whole(120)),
        shows_output: true,
        ..PLAIN
    },
    Suite {
        name: "ui",
        about: "the web UI and the manual's website in a real browser",
        needs: &[
            Need::Server,
            Need::Memory,
            Need::Browser,
            Need::Openssl,
            Need::Mdbook,
            Need::Xtask,
        ],
        long: Form::whole(120),
        shows_output: true,
        threads: Some(1),
        ..PLAIN
    },
    Suite {
        name: "monitoring",
        about: "alerts and dashboard queries in a real Prometheus that scrapes a quorum",
        needs: &[Need::Server, Need::Memory, Need::Prometheus, Need::Lua],
        long: Form::whole(60),
        ..PLAIN
    },
    Suite {
        name: "interop",
        about: "real nodes behind PgBouncer, and a Python client generated from OpenAPI",
        needs: &[
            Need::Server,
            Need::Memory,
            Need::Postgres,
            Need::PgBouncer,
            Need::OpenApiClient,
        ],
        long: Form::whole(60),
        // These tests mostly wait for elections and timeouts.
        threads: Some(4),
        ..PLAIN
    },
    Suite {
        name: "crash",
        about: "real nodes with a kill, EIO, ENOSPC or delay injected at every crash point",
        needs: &[Need::Server],
        long: Form {
            needs: &[Need::AllCrashPoints],
            ..Form::whole(600)
        },
        short: Some(Form::whole(150)),
        is_optimised: true,
        shows_output: true,
        threads: Some(1),
        ..PLAIN
    },
    Suite {
        name: "upgrade",
        about: "rolling upgrade and rollback between the previous release and this build",
        needs: &[
            Need::Server,
            Need::Memory,
            Need::Postgres,
            Need::PreviousRelease,
        ],
        long: Form::whole(120),
        is_optimised: true,
        threads: Some(1),
        ..PLAIN
    },
    Suite {
        name: "image",
        about: "container image contents, the Dockerfile, the PostgreSQL sidecar and publishing",
        needs: &[Need::Images, Need::Helm, Need::Publishing, Need::Xtask],
        long: Form {
            needs: &[Need::ReleaseBuild],
            ..Form::whole(360)
        },
        short: Some(Form::whole(360)),
        threads: Some(1),
        ..PLAIN
    },
    Suite {
        name: "kube",
        about: "CRD validation, printer columns, field ownership and leader election on a real API \
             server",
        needs: &[Need::Kubernetes],
        long: Form::whole(180),
        shows_output: true,
        // CRDs are cluster-scoped, so the tests cannot run concurrently.
        threads: Some(1),
        ..PLAIN
    },
    Suite {
        name: "e2e",
        about: "quorums on a three-node Kubernetes cluster: install, elections, rolling updates, \
             drains and invalid input",
        needs: &[Need::Kubernetes, Need::Server, Need::Xtask],
        long: Form {
            needs: &[
                Need::PreviousRelease,
                Need::LatestReleaseImages,
                Need::ReleaseBuild,
                Need::KafkaImage,
                Need::Prometheus,
                Need::Kind,
                Need::CertManager,
                Need::Kstatus,
            ],
            ..Form::whole(7200)
        },
        short: Some(Form {
            arguments: &["lifecycle::", "tour::every_block"],
            ..Form::whole(480)
        }),
        is_optimised: true,
        shows_output: true,
        threads: Some(1),
        longest: &[
            "kafka",
            "operator",
            "guides",
            "secure",
            "demo",
            "lifecycle",
            "bad_input",
            "scale",
            "backup",
        ],
        ..PLAIN
    },
];
