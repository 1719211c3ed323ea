//! Tests of both directions, and of the two parsers.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use dmq_kafka::migrate::export::Controller;
use dmq_kafka::migrate::import::{Endpoint, Overview};
use dmq_metadata::kafka::import::{Builder, Origin};
use dmq_metadata::{Image, Scope, WallTime};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

const BASE: &str = "process.roles=controller\nnode.id=1\ncontroller.listener.names=Quorum\n\
                    controller.quorum.voters=0@a:9093,1@b:9093,2@c:9093\n";
const SASL: &str = "listener.security.protocol.map=QUORUM:SASL_SSL\n";
const TLS: &str = "listener.security.protocol.map=quorum:ssl\n";
const AUTHORIZER: &str =
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n";

#[derive(Default)]
struct Case {
    overview: Overview,
    voters: BTreeSet<u32>,
    id_base: Option<i32>,
    minimum: Option<u32>,
    ignored: Vec<String>,
}

impl Case {
    fn of_file(&self, text: &str) -> Translation {
        let request = Request {
            cluster_id: &"Qg==".parse().unwrap(),
            overview: &self.overview,
            voters: &self.voters,
            id_base: self.id_base,
            min_insync_replicas: self.minimum,
            ignored: &self.ignored,
            node_config: Path::new("/etc/quorum.yaml"),
        };
        translate(&Properties::parse(text.as_bytes()).unwrap(), &request)
    }

    fn of(&self, more: &str) -> Translation {
        self.of_file(&format!("{BASE}{more}"))
    }

    /// Returns the report of a file that has no blocker.
    #[track_caller]
    fn report(&self, more: &str) -> String {
        let translation = self.of(more);
        assert_eq!(translation.blockers, [""; 0]);
        translation.report()
    }
}

#[track_caller]
fn assert_has(text: &str, present: &[&str], absent: &[&str]) {
    for part in present {
        assert!(text.contains(part), "no `{part}` in:\n{text}");
    }
    for part in absent {
        assert!(!text.contains(part), "`{part}` is in:\n{text}");
    }
}

fn values(file: &[u8]) -> BTreeMap<String, String> {
    Properties::parse(file).unwrap().into_values()
}

#[test]
fn file_is_read_as_java_reads_it() {
    let text = "# C:\\users \\\r\na = 1 \r\n! x\rb:one,\\\r\n   two\nc\\ d \\u0041\\=\\t.\na=2\n\
                e=Ü\nf=last\\";
    let expected = [
        ("a", "2"),
        ("b", "one,two"),
        ("c d", "A=\t."),
        ("e", "\u{c3}\u{9c}"),
        ("f", "last"),
    ];
    let expected = expected.map(|(key, value)| (key.to_owned(), value.to_owned()));
    assert_eq!(values(text.as_bytes()), BTreeMap::from(expected));
    let error = Properties::parse(b"a=1\nb=s3cret\\uXYZ").err().unwrap();
    assert_has(&error, &["line 2"], &["s3cret"]);
}

#[test]
fn jaas_entry_is_read_as_kafka_reads_it() {
    let entry = r#"a.Module /* user_x="1" **/ Required username="u" user_a-b = 'p"; //'
        "user_c@d"="\101\\\"\t" user_e=word.1; // user_y="2""#;
    let expected = [("a-b", "p\"; //"), ("c@d", "A\\\"\t"), ("e", "word.1")];
    let expected = expected.map(|(user, it)| (user.to_owned(), it.to_owned()));
    assert_eq!(jaas::users(entry), Some(expected.into()));
    for malformed in [
        "",
        "M required",
        "M required a;",
        "M required a=\"b;",
        "M r; M r;",
    ] {
        assert_eq!(jaas::users(malformed), None, "{malformed}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 64,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn users_survive_both_formats(
        users in prop::collection::btree_map("[a-c@ \"=é]{1,4}", "[ -~\n\r\u{85}éЖ]{0,12}", 0..4),
    ) {
        let entry = jaas::plain_entry(&users, users.keys().next().map(String::as_str));
        let read = values(file::line("key", &entry).as_bytes());
        prop_assert_eq!(jaas::users(&read["key"]), Some(users));
    }

    #[test]
    fn any_text_is_translated_or_rejected(text in "[a-cu0-9=:#\\\\ \"'/*;@,.\r\né]{0,40}") {
        let _ = jaas::users(&text);
        for key in ["listeners", "controller.quorum.voters", "num.partitions"] {
            let file = format!("{BASE}{key}={text}");
            if Properties::parse(file.as_bytes()).is_ok() {
                let translation = Case::default().of_file(&file);
                prop_assert!(translation.node_config().is_some() || !translation.blockers.is_empty());
            }
        }
    }
}

#[test]
fn static_voters_keep_their_ids_and_addresses() {
    let translation = Case::default().of("broker.session.timeout.ms=18000");
    let expected = r#"kafka.node-id-base: -1
dmq.kraft.node-id: 2
dmq.kraft.cluster.nodes:
  - {id: 1, host: "a", port: 9193}
  - {id: 2, host: "b", port: 9193}
  - {id: 3, host: "c", port: 9193}
kafka.port: 9093
kafka.listener-name: "QUORUM"
kafka.acknowledge-authorizer-off: true
broker.session-timeout-ms: 18000
"#;
    let expected = format!("dmq.kraft.cluster.id: \"Qg==\"\n{expected}");
    assert_eq!(translation.node_config(), Some(expected));
    assert_eq!(translation.id_base, Some(-1));
    let sparse = Case::default().report("controller.quorum.voters=50@h:2,1@h:1,7@[::1]:1");
    let expected = [
        "{id: 7, host: \"::1\", port: 9093}",
        "{id: 50, host: \"h\", port: 9193}",
        "node 50 replaces controller 50 at h:2; needs --kafka.port=2; shares its host",
    ];
    assert_has(&sparse, &expected, &[]);
}

#[test]
fn ids_that_change_are_a_blocker_only_for_running_brokers_that_list_them() {
    let mut case = Case {
        id_base: Some(100),
        ..Case::default()
    };
    assert_has(
        &case.of("").blockers[0],
        &["0, 1, 2 become 101, 102, 103"],
        &[],
    );
    let address = vec![("QUORUM".to_owned(), "logged".to_owned(), 1)];
    case.overview.voters.insert(1, address);
    assert_has(
        &case.report(""),
        &["{id: 1, host: \"logged\""],
        &["warning"],
    );
    case.overview.brokers.insert(101);
    assert_has(&case.of("").blockers[0], &["brokers have", "101"], &[]);

    let combined = Case::default().report("process.roles=broker, controller");
    assert_has(&combined, &["base: 9000", "stay with the brokers"], &[]);
}

#[test]
fn configs_are_carried_over_unless_that_would_change_the_brokers() {
    let file = "num.partitions=6\ndelete.topic.enable=FALSE\nlog.retention.ms=5\n\
                group.consumer.min.session.timeout.ms=6000\ngroup.consumer.max.size=5\n\
                unclean.leader.election.enable=true\nmin.insync.replicas=2\n";
    let names = |case: &Case, more: &str| {
        let configs = case.of(&format!("{file}{more}")).configs.into_iter();
        let mut names: Vec<String> = configs.map(|(name, _)| name).collect();
        names.sort();
        names.join(" ")
    };
    let (mut case, combined) = (Case::default(), "process.roles=broker,controller");
    let own = "delete.topic.enable group.consumer.min.session.timeout.ms num.partitions";
    assert_eq!(
        names(&case, ""),
        format!("{own} unclean.leader.election.enable")
    );
    assert_has(&case.report(file), &["2, is not carried over"], &[]);
    assert_has(&names(&case, combined), &["min.insync.replicas"], &[]);
    case.minimum = Some(3);
    assert_has(&names(&case, combined), &[], &["min.insync.replicas"]);
    case.minimum = None;
    let dynamic = [
        "min.insync.replicas",
        "unclean.leader.election.enable",
        "num.partitions",
    ];
    case.overview.defaults = dynamic.map(str::to_owned).into();
    assert_eq!(names(&case, combined), own);
}

#[test]
fn only_the_security_that_kafka_applies_to_the_listener_is_translated() {
    let case = Case::default();
    let unused = "super.users=User:a\nssl.client.auth=required\nssl.principal.mapping.rules=DEFAULT\n\
                  sasl.enabled.mechanisms=GSSAPI\nssl.engine.factory.class=X\n\
                  listener.name.client.principal.builder.class=X\n";
    assert_has(
        &case.report(unused),
        &[],
        &["super-users", "tls.", "sasl", "mapping"],
    );

    let own = "listener.name.quorum.ssl.principal.mapping.rules=RULE:^CN=(\\\\w+).*$/$1/\n\
               ssl.engine.factory.class=\nssl.truststore.type=pem\nssl.truststore.location=/ca.pem\n";
    let expected = [
        "super-users: \"User:a\"",
        "tls.kafka.mode: required",
        "key-file: \"/etc/kafka.key\"",
        "ca-file: \"/ca.pem\"",
        r#"mapping-rules: "RULE:^CN=(\\w+).*$/$1/""#,
        "--write-pem /etc",
    ];
    let report = case.report(&format!("{unused}{TLS}{AUTHORIZER}{own}"));
    assert_has(&report, &expected, &["sasl", "authorizer-off"]);

    let plain = "listener.name.quorum.sasl.enabled.mechanisms=PLAIN\nssl.engine.factory.class=\n\
                 listener.name.quorum.plain.sasl.jaas.config=M required user_admin=\"s3cret\";\n";
    let translation = case.of(&format!("{unused}{SASL}{plain}"));
    let expected = ["mechanisms: \"PLAIN\"", "/etc/quorum.plain-users.yaml"];
    assert_has(&translation.report(), &expected, &["s3cret", "ca-file"]);
    assert_eq!(translation.secret_files[0].1, "\"admin\": \"s3cret\"\n");
}

#[test]
fn blockers_name_their_key_and_can_be_accepted_only_if_that_is_safe() {
    let scram = format!("{SASL}sasl.enabled.mechanisms=SCRAM-SHA-512\n");
    let plain = format!("{SASL}sasl.enabled.mechanisms=PLAIN\nconfig.providers=file\n");
    let (scram, plain) = (scram.as_str(), plain.as_str());
    let admins = "super.users=User:a\n";
    let builder = "listener.name.quorum.principal.builder.class";
    let jaas = "listener.name.quorum.plain.sasl.jaas.config";
    let handler = "listener.name.quorum.scram-sha-512.sasl.server.callback.handler.class";
    for (context, key, value, can_accept) in [
        ("", "create.topic.policy.class.name", "s3cret", true),
        (admins, "authorizer.class.name", "s3cret", true),
        (AUTHORIZER, "super.users", "", false),
        ("", builder, "X", true),
        ("", "vendor.key", "s3cret", true),
        ("", "num.partitions", "20000", true),
        ("", "controller.listener.names", "QUORUM,OTHER", true),
        ("", "controller.quorum.voters", "1@a:1,2@b:1", true),
        ("", "listeners", "QUORUM://:1", true),
        (TLS, "ssl.client.auth", "requested", true),
        (
            scram,
            "listener.name.quorum.ssl.client.auth",
            "required",
            true,
        ),
        (
            scram,
            "sasl.enabled.mechanisms",
            "SCRAM-SHA-256,GSSAPI",
            true,
        ),
        (scram, handler, "X", true),
        (scram, "sasl.enabled.mechanisms", "OAUTHBEARER", false),
        (scram, "sasl.mechanism.controller.protocol", "GSSAPI", false),
        (plain, jaas, "", false),
        (plain, jaas, "M required user_a=\"s3cret", false),
        (
            plain,
            jaas,
            "M required user_a=\"${file:/s3cret:a}\";",
            false,
        ),
        ("", "process.roles", "broker", false),
        ("", "node.id", "7", false),
        ("", "controller.quorum.voters", "1@a:1,1@b:1", false),
        ("", "listener.security.protocol.map", "OTHER:SSL", false),
    ] {
        let (mut case, file) = (Case::default(), format!("{context}{key}={value}"));
        let translation = case.of(&file);
        let [blocker] = &translation.blockers[..] else {
            panic!("{file}: {:?}", translation.blockers);
        };
        assert!(blocker.starts_with(key), "{blocker}");
        assert_has(&(translation.report() + blocker), &[], &["s3cret"]);
        assert_eq!(
            blocker.contains("--ignore-property"),
            can_accept,
            "{blocker}"
        );
        case.ignored.push(key.to_owned());
        let accepted = case.of(&file);
        assert_eq!(accepted.blockers.is_empty(), can_accept, "{file}");
        assert_eq!(accepted.node_config().is_some(), can_accept, "{file}");
    }
}

#[test]
fn stray_lines_and_acls_without_an_authorizer_are_blockers() {
    let mut case = Case::default();
    assert_has(
        &case.of("s3cret==\ns3cret.x").blockers.concat(),
        &["line 5", "line 6"],
        &["s3cret"],
    );
    case.overview.has_acls = true;
    assert_has(&case.of("").blockers[0], &["has ACLs"], &[]);
}

#[test]
fn pattern_accepts_only_unknown_keys() {
    let case = Case {
        ignored: ["vendor.*", "create.*", "*"].map(str::to_owned).into(),
        ..Case::default()
    };
    let report = case.report("vendor.license=\nvendor.a.b=1\nport=9092");
    assert_has(&report, &["vendor.license", "vendor.a.b"], &[]);
    for file in ["create.topic.policy.class.name=X", "other.key=1"] {
        assert_eq!(case.of(file).blockers.len(), 1, "{file}");
    }
}

#[test]
fn report_warns_of_what_the_nodes_expose_or_hide() {
    let case = Case::default();
    let local = "controller.quorum.voters=1@localhost:9093\n";
    for (voters, bound, warning) in [
        ("", "", None),
        ("", "[::]", None),
        ("", "10.0.0.1", Some("a node binds all addresses")),
        ("", "localhost", Some("a node binds all addresses")),
        (local, "127.0.0.1", None),
        (local, "", Some("a node binds only loopback")),
    ] {
        let report = case.report(&format!("{voters}listeners=QUORUM://{bound}:9093"));
        assert!(report.contains(warning.unwrap_or_default()), "{report}");
        assert_eq!(report.contains("warning"), warning.is_some(), "{report}");
    }
    let pem = "ssl.keystore.type=PEM\nssl.keystore.location=/a.pem";
    let report = case.report(&format!("{TLS}{pem}"));
    assert_has(&report, &["make /a.pem readable"], &[]);
}

#[test]
fn report_warns_of_local_retentions_in_the_file() {
    for key in ["log.local.retention.ms", "log.local.retention.bytes"] {
        let (case, warning) = (Case::default(), format!("warning: {key}"));
        assert_has(&case.report(&format!("{key}=1000")), &[&warning], &[]);
        assert_has(&case.report(&format!("{key}=-2")), &[], &[&warning]);
    }
}

#[test]
fn file_of_another_cluster_is_a_blocker() {
    let registered_at = |host: &str| {
        let mut case = Case::default();
        case.voters.extend([0, 1, 2]);
        case.overview.endpoints.push(Endpoint {
            name: "QUORUM".to_owned(),
            host: host.to_owned(),
            port: 9093,
            protocol: 0,
        });
        case
    };
    let own = registered_at("B.prod").report("cluster.id=Qg==\nlisteners=QUORUM://:9093");
    assert_has(&own, &[], &["warning"]);
    let unknown = registered_at("10.0.0.2").report("");
    assert_has(&unknown, &["make sure that it is this cluster's"], &[]);
    let ports = registered_at("10.0.0.2").of("controller.quorum.voters=0@a:1,1@b:1,2@c:1");
    assert_has(&ports.blockers.concat(), &["another cluster's"], &[]);
    let (voters, advertised) = (table::VOTERS, "advertised.listeners");
    for (key, value, blocked) in [
        ("cluster.id", "other", "cluster.id"),
        (voters, "1@b:9093", voters),
        (
            voters,
            "0@a.test:9093,1@b.test:9093,2@c.test:9093",
            advertised,
        ),
        (voters, "0@a:9094,1@b:9094,2@c:9094", advertised),
        (table::PROTOCOL_MAP, "QUORUM:SSL", table::PROTOCOL_MAP),
        (table::LISTENER_NAMES, "OTHER", table::PROTOCOL_MAP),
    ] {
        let (mut case, file) = (registered_at("b.prod"), format!("{key}={value}"));
        let blockers = case.of(&file).blockers.concat();
        assert_has(&blockers, &[blocked, "another cluster's"], &[]);
        case.ignored.push(blocked.to_owned());
        let can_accept = blocked != table::PROTOCOL_MAP;
        assert_eq!(case.of(&file).blockers.is_empty(), can_accept, "{file}");
    }
}

#[test]
fn variables_of_the_official_image_are_ignored() {
    let file = "ssl.key.credentials=a\nssl.keystore.credentials=b\nssl.keystore.filename=c\n\
                ssl.truststore.credentials=d\nssl.truststore.filename=e\njmx.port=9101";
    assert_has(&Case::default().report(file), &["does not need: 6"], &[]);
}

#[test]
fn node_configuration_has_the_default_replication_factor() {
    let report = Case::default().report("default.replication.factor=3");
    assert_has(&report, &["kafka.initial-replication-factor: 3"], &[]);
}

fn image(configs: &[(String, String)]) -> Image {
    let origin = Origin {
        cluster_id: "Qg==".parse().unwrap(),
        end_offset: 1,
        epoch: 1,
        next_producer_id: 0,
        time: WallTime(0),
    };
    let mut builder = Builder::new(&origin, -1).unwrap();
    builder.set_configs(Scope::Broker(None), configs).unwrap();
    builder.image().clone()
}

#[test]
fn exported_file_translates_to_the_same_configs_and_settings() {
    let pem = "ssl.keystore.type=PEM\nssl.keystore.location=/own.pem\nssl.client.auth=required\n\
               ssl.truststore.type=PEM\nssl.truststore.location=/ca.pem\n\
               ssl.principal.mapping.rules=RULE:^CN=(\\\\w+)$/$1/L,DEFAULT\n";
    let acls = "super.users=User:z;User:CN=\\u0416\nallow.everyone.if.no.acl.found=true\n";
    let sasl = "listener.security.protocol.map=QUORUM:SASL_PLAINTEXT\n\
                sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512\n\
                listener.name.quorum.plain.sasl.jaas.config=M required user_a=x user_z=y;\n";
    let configs = "num.partitions=3\nremote.log.storage.system.enable=true\n\
                   group.share.max.session.timeout.ms=90000\nbroker.session.timeout.ms=5000\n";
    let controllers = ["0@a:9093", "1@b:9093", "2@c:9093"];
    let controllers: [Controller; 3] = controllers.map(|it| it.parse().unwrap());
    let mut case = Case::default();
    for it in &controllers {
        let address = vec![("QUORUM".to_owned(), it.host.to_string(), it.port)];
        case.overview.voters.insert(it.id.cast_unsigned(), address);
    }
    for security in [
        String::new(),
        format!("{TLS}{pem}{AUTHORIZER}{acls}"),
        format!("{sasl}{AUTHORIZER}{acls}"),
        sasl.to_owned(),
        "delegation.token.secret.key=a\\\\b\ndelegation.token.expiry.time.ms=5\n".to_owned(),
    ] {
        let first = case.of(&format!("{configs}{security}"));
        let values = first.settings.iter();
        let node = NodeSettings {
            values: values.map(|(it, value)| (it.path, value.clone())).collect(),
            plain_users: jaas::users("M required user_a=x user_z=y;").unwrap(),
            token_key: security.contains("token").then(|| r"a\b".to_owned()),
        };
        let (listener, spare) = ("QUORUM".parse().unwrap(), Login::new(1, 2));
        let files = ControllerFiles::new(
            &image(&first.configs),
            &node,
            &listener,
            &controllers,
            &spare,
        );
        let text = files.of(&controllers[1], Path::new("/data"));
        let second = case.of_file(&text);
        assert_eq!(second.blockers, [""; 0], "{text}");
        assert_eq!(second.node_config(), first.node_config(), "{text}");
        assert_eq!(second.configs, first.configs);
        assert_eq!(second.secret_files, first.secret_files);
        let is_restricted = security.contains("PLAIN,") && security.contains("super.users");
        assert_eq!(text.contains("username=\"z\""), is_restricted, "{text}");
    }
}

#[test]
fn exported_controllers_get_a_plain_login_if_the_nodes_have_no_suitable_one() {
    let controllers: [Controller; 1] = ["1@a:9093".parse().unwrap()];
    let (listener, spare) = ("QUORUM".parse().unwrap(), Login::new(1, 0x00c0_ffee));
    for (mechanisms, super_users) in [
        ("SCRAM-SHA-512", ""),
        ("SCRAM-SHA-512", "User:a"),
        ("PLAIN,SCRAM-SHA-512", "User:b"),
    ] {
        let node = NodeSettings {
            values: BTreeMap::from([
                ("kafka.sasl-mechanisms", mechanisms.to_owned()),
                ("kafka.super-users", super_users.to_owned()),
            ]),
            plain_users: jaas::users("M required user_a=x;").unwrap(),
            token_key: None,
        };
        let files = ControllerFiles::new(&image(&[]), &node, &listener, &controllers, &spare);
        let file = values(files.of(&controllers[0], Path::new("/data")).as_bytes());
        assert_eq!(file["sasl.enabled.mechanisms"], "PLAIN,SCRAM-SHA-512");
        assert_eq!(file["sasl.mechanism.controller.protocol"], "PLAIN");
        let entry = &file["listener.name.quorum.plain.sasl.jaas.config"];
        let (users, own) = (jaas::users(entry).unwrap(), "controller-00000001");
        let login = format!("username=\"{own}\" password=\"{}\"", users[own]);
        assert_has(entry, &[&login, "c0ffee"], &[]);
        assert_eq!(users.contains_key("a"), mechanisms.contains("PLAIN"));
        let expected = (!super_users.is_empty()).then(|| format!("{super_users};User:{own}"));
        assert_eq!(file.get("super.users"), expected.as_ref());
        assert_has(&files.to_do.concat(), &[own, "unencrypted"], &["c0ffee"]);
    }
}

/// The chart's own test renders the lists in this file.
#[test]
fn kafka_chart_handles_every_key_that_a_controller_acts_on() {
    let chart = std::fs::read_to_string("../../charts/dmq-kafka/data/properties.yaml").unwrap();
    let mut sections: Vec<&str> = chart.split("\n\n").collect();
    // This one names broker properties only as hints.
    sections.retain(|section| !section.contains("\ntopicConfigs:"));
    let chart = sections.join("\n");
    // In a broker's file, these apply to that broker.
    let local = "ssl.* security.providers principal.builder.class client.quota.callback.class \
                 metric.reporters kafka.metrics.reporters max.connection* connections.* log.local.*";
    let missing = table::MISSING
        .iter()
        .flat_map(|it| it.keys.split_whitespace());
    let settings = table::SETTINGS.iter().map(|it| it.0);
    for key in missing.chain(settings).chain(table::configs()) {
        let is_local = local.split(' ').any(|it| table::matches(it, key));
        let is_listed = chart.split([' ', ':', '\n']).any(|it| it == key);
        assert_ne!(is_local, is_listed, "{key}");
    }
}
