//! Tests for argument parsing.

use super::*;

fn parse(flags: &[&str]) -> Args {
    Args::try_parse_from(std::iter::once("dmq-operator").chain(flags.iter().copied())).unwrap()
}

#[test]
fn clap_definition_is_valid() {
    use clap::CommandFactory;
    Args::command().debug_assert();
}

#[test]
fn defaults_are_all_namespaces_and_released_images() {
    let args = parse(&[]);
    assert_eq!(args.command, None);
    assert!(args.namespaces().is_empty());
    assert!(args.leader_elect);
    assert_eq!(args.health_port, 8081);
    let settings = args.settings("");
    assert_eq!(settings.image_repository, "ghcr.io/dmq-io/dmq-metadata");
    assert_eq!(settings.cluster_domain, "cluster.local");
    assert_eq!(settings.version, env!("CARGO_PKG_VERSION"));
}

#[test]
fn user_ids_are_omitted_only_on_request() {
    assert!(!parse(&[]).settings("").omit_user_ids);
    assert!(parse(&["--omit-user-ids=true"]).settings("").omit_user_ids);
}

#[test]
fn namespaces_are_sorted_and_deduplicated() {
    assert_eq!(parse(&["--namespaces", "b, a,b"]).namespaces(), ["a", "b"]);
    assert!(parse(&["--namespaces", ""]).namespaces().is_empty());
}

#[test]
fn lease_namespace_defaults_to_the_pod_namespace() {
    assert_eq!(parse(&["--pod-namespace", "dmq"]).lease_namespace(), "dmq");
    let elsewhere = parse(&["--pod-namespace", "dmq", "--lease-namespace", "leases"]);
    assert_eq!(elsewhere.lease_namespace(), "leases");
    assert_eq!(elsewhere.release(), "leases/dmq-operator");
}

/// A standby must take over within 20 s of the leader's Kubernetes node failing, and needs half of
/// that time to start.
#[test]
fn default_lease_duration_is_at_most_ten_seconds() {
    assert!(parse(&[]).lease_duration() <= Duration::from_secs(10));
}

#[test]
fn cluster_domain_comes_from_the_flag_or_resolv_conf() {
    let resolver = "nameserver 10.0.0.10\nsearch dmq.svc.k8s.example svc.k8s.example k8s.example\noptions ndots:5\n";
    assert_eq!(parse(&[]).settings(resolver).cluster_domain, "k8s.example");
    let given = parse(&["--cluster-domain", "other.example"]);
    assert_eq!(given.settings(resolver).cluster_domain, "other.example");
    let at_home = "search fritz.box\nnameserver 127.0.0.1\n";
    assert_eq!(parse(&[]).settings(at_home).cluster_domain, "cluster.local");
}

#[test]
fn invalid_values_are_rejected() {
    for flags in [
        ["--lease-seconds", "1"],
        ["--concurrency", "0"],
        ["--log-format", "xml"],
        ["--leader-elect", "perhaps"],
        ["--log-level", "verbose"],
    ] {
        let given = std::iter::once("dmq-operator").chain(flags);
        assert!(Args::try_parse_from(given).is_err(), "{flags:?}");
    }
}

#[test]
fn log_filter_is_normalised() {
    assert_eq!(parse(&["--log-level", "WARNING"]).log_level, "warn");
    assert_eq!(
        parse(&["--log-level", "kube=debug"]).log_level,
        "info,kube=debug"
    );
}

#[test]
fn check_accepts_lease_flags() {
    let args = parse(&["check", "--lease-name", "other"]);
    assert_eq!(args.command, Some(Command::Check));
    assert_eq!(args.lease_name, "other");
}

#[test]
fn empty_proxy_is_treated_as_unset() {
    let egress = parse(&["--https-proxy=", "--no-proxy=.svc"])
        .settings("")
        .egress;
    assert_eq!(egress.https_proxy, None);
    assert_eq!(egress.no_proxy.as_deref(), Some(".svc"));
}

#[test]
fn duration_flags_accept_units_and_bare_numbers() {
    let words = ["ms", "seconds", "days", "timeout", "wait", "interval"];
    let (mut commands, mut checked) = (vec![<Args as clap::CommandFactory>::command()], 0);
    while let Some(command) = commands.pop() {
        commands.extend(command.get_subcommands().cloned());
        for flag in command.get_arguments() {
            let name = flag.get_long().unwrap_or_default();
            if !flag.get_action().takes_values() || !name.split('-').any(|it| words.contains(&it)) {
                continue;
            }
            let value = clap::Arg::new("value").value_parser(flag.get_value_parser().clone());
            let parser = clap::Command::new("test").arg(value);
            for text in ["90", "90s", "1m30s", "90000ms"] {
                let parsed = parser.clone().try_get_matches_from(["test", text]);
                assert!(parsed.is_ok(), "{command} --{name} {text}");
            }
            checked += 1;
        }
    }
    assert!(checked > 0);
    for text in ["120", "2m"] {
        assert_eq!(parse(&["--lease-seconds", text]).lease_seconds, 120);
    }
}

#[test]
fn list_of_flags_is_up_to_date() {
    dmq_golden::check_commands(&<Args as clap::CommandFactory>::command(), |_| true);
}
