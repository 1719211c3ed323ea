//! `dmqctl provision` on its own. The `tour` and `kafka` suites start clusters from its files.

use dmq_harness::terminal::Shell;

use crate::has;

const PROVISION: &str = "dmqctl provision --dir prod";
const NEW: &str = "--cluster-id prod --nodes meta-1,192.0.2.2,2001:db8::3 --brokers k0,k1,k2,k3";

fn provisioned() -> anyhow::Result<Shell> {
    let shell = Shell::new("")?;
    shell.out(&format!("umask 0; {PROVISION} {NEW}"))?;
    Ok(shell)
}

/// Returns the digest of every file.
fn state(shell: &Shell) -> anyhow::Result<String> {
    shell.out("find . -type d -print -o -type f -exec sha256sum {} + | sort")
}

/// Runs the command, and returns the files that it has changed.
fn changed(shell: &Shell, flags: &str) -> anyhow::Result<Vec<String>> {
    let printed = shell.out(&format!("{PROVISION} {flags} -o json"))?;
    let mut result: serde_json::Value = serde_json::from_str(&printed)?;
    Ok(serde_json::from_value(result["changedFiles"].take())?)
}

#[track_caller]
fn is_rejected(shell: &Shell, flags: &str, reason: &str) -> anyhow::Result<()> {
    let before = state(shell)?;
    let printed = shell.out(&format!("! {PROVISION} {flags} 2>&1"))?;
    has(&printed, &[reason]);
    assert_eq!(state(shell)?, before, "{flags}");
    Ok(())
}

#[test]
#[ignore = "needs dmqctl and openssl: cargo xtask test ctl"]
fn files_are_private_and_name_their_hosts() -> anyhow::Result<()> {
    let shell = provisioned()?;
    assert_eq!(shell.out("find prod -perm /go=rwx")?, "");
    shell.out(
        "cd prod/nodes
         openssl verify -CAfile ../client-ca.pem -verify_hostname meta-1 meta-1/rest.pem
         openssl verify -CAfile ../client-ca.pem -verify_ip 192.0.2.2 192.0.2.2/rest.pem
         openssl verify -CAfile ../kafka-ca.pem -verify_ip 2001:db8::3 2001:db8::3/kafka.pem",
    )?;
    let expected = [
        "node.id=3\n",
        "=meta-1:9193,192.0.2.2:9193,[2001:db8::3]:9193\n",
        "\nlisteners=BROKER://:9091,CLIENT://:9092\n",
        "advertised.listeners=BROKER://k3:9091,CLIENT://k3:9092\n",
        "default.replication.factor=3\n",
    ];
    has(
        &shell.out("cat prod/brokers/k3/broker.properties")?,
        &expected,
    );
    has(
        &shell.out("dmqctl contexts list")?,
        &["*", "https://[2001:db8::3]:8080"],
    );
    Ok(())
}

#[test]
#[ignore = "needs dmqctl and openssl: cargo xtask test ctl"]
fn later_runs_change_only_what_they_must() -> anyhow::Result<()> {
    let shell = provisioned()?;
    assert_eq!(changed(&shell, NEW)?, [""; 0]);
    let added = changed(&shell, "--brokers 7=k7")?;
    let others = added.iter().filter(|file| !file.starts_with("brokers/k7/"));
    assert_eq!(others.collect::<Vec<_>>(), ["cluster.yaml", "deploy.sh"]);
    assert_eq!(changed(&shell, "--remove k7")?, added);
    shell.out("test ! -e prod/brokers/k7")?;

    let renewed = changed(&shell, "--renew")?;
    assert_eq!(renewed.len(), 3 * 6 + 4 + 1, "{renewed:?}");
    assert!(
        renewed
            .iter()
            .all(|file| file.contains('/') && !file.contains("-ca."))
    );

    shell.out("sed -i 's/^aliases:.*/aliases: {k0: [kafka.test]}/' prod/cluster.yaml")?;
    assert_eq!(changed(&shell, "")?, ["brokers/k0/broker.store"]);
    let moved = changed(&shell, "--remove meta-1 --nodes 9=meta-1")?;
    assert!(moved.contains(&"nodes/meta-1/node.pem".to_owned()));
    Ok(())
}

#[test]
#[ignore = "needs dmqctl and openssl: cargo xtask test ctl"]
fn edits_survive_later_runs() -> anyhow::Result<()> {
    let shell = provisioned()?;
    shell.out(
        "cd prod
         echo 'log: {format: json}' >> quorum.yaml
         echo 'kafka.tokens.secret-key-file: /etc/dmq-metadata/token-key' >> quorum.yaml
         echo secret > token-key
         echo second-token >> admin-token
         echo '  - {name: shop, role: reader}' >> accounts.yaml
         echo 'client.id=broker-{id}' >> broker.properties
         echo broker.rack=a >> brokers/k0/broker.properties
         echo '# Zurich' >> cluster.yaml
         sed -i 's/^certificateDays:.*/certificateDays: 90/' cluster.yaml",
    )?;
    changed(&shell, "")?;
    has(&shell.out("cat prod/cluster.yaml")?, &["# Zurich"]);
    shell.out("dmqctl contexts set prod --url https://tunnel.test:1")?;
    changed(&shell, "--nodes meta-4 --renew")?;
    let expected = [
        "log.format: json",
        "\nsecret\n",
        "second-token",
        "shop",
        "certificateDays: 90",
    ];
    let files =
        "prod/nodes/meta-4/{quorum.yaml,token-key,admin-token,accounts.yaml} prod/cluster.yaml";
    has(&shell.out(&format!("cat {files}"))?, &expected);
    let broker = shell.out("cat prod/brokers/k0/broker.properties")?;
    has(
        &broker,
        &["meta-4:9193", "client.id=broker-0\nbroker.rack=a\n"],
    );
    has(&shell.out("dmqctl contexts list")?, &["tunnel.test"]);

    shell.out("sed -i s/json/human/ prod/nodes/meta-1/quorum.yaml")?;
    assert_eq!(changed(&shell, "")?, [""; 0]);
    is_rejected(&shell, "--nodes meta-5", "but you have edited it")
}

#[test]
#[ignore = "needs dmqctl and openssl: cargo xtask test ctl"]
fn bad_input_writes_nothing() -> anyhow::Result<()> {
    let shell = Shell::new("")?;
    shell.out("dmqctl contexts set taken --url other.test")?;
    for (flags, reason) in [
        ("", "needs --cluster-id and --nodes"),
        ("--cluster-id 'a b' --nodes a", "invalid cluster ID"),
        ("--cluster-id a --nodes a,b", "1, 3, 5 or 7"),
        ("--cluster-id a --nodes a,A,b", "lists a twice"),
        ("--cluster-id a --nodes 0=a", "must be from 1"),
        ("--cluster-id a --nodes a:9093", "not a host name"),
        ("--cluster-id a --nodes a --brokers 9001=b", "knows node 1"),
        ("--cluster-id taken --nodes a", "context taken exists"),
    ] {
        is_rejected(&shell, flags, reason)?;
    }
    let shell = provisioned()?;
    for (flags, reason) in [
        ("--cluster-id other", "belongs to the cluster prod"),
        ("--nodes 1=other", "--remove meta-1"),
        ("--remove other", "has no host other"),
        ("--remove k0,k1,k2,k3", "last broker"),
    ] {
        is_rejected(&shell, flags, reason)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs dmqctl and openssl: cargo xtask test ctl"]
fn bad_edits_write_nothing() -> anyhow::Result<()> {
    let shell = provisioned()?;
    shell.out("cp -a prod saved")?;
    for (edit, flags, reason) in [
        ("echo 'server.prot: 1' > quorum.yaml", "", "not a setting"),
        ("echo 'tls.peers.mode: on' > quorum.yaml", "", "must be"),
        (
            "echo 'dmq.kraft.cluster.id: a' > quorum.yaml",
            "",
            "differs",
        ),
        (
            "echo 'auth.file: /etc/dmq-metadata/peer-ca.key' > quorum.yaml",
            "",
            "must not reach",
        ),
        (
            "echo 'tls.kafka.mode: permissive' > quorum.yaml",
            "",
            "secure-kafka.md",
        ),
        ("echo node.id=1 > broker.properties", "", "not set node.id"),
        ("echo '  - name: a' >> accounts.yaml", "", "accounts.yaml"),
        ("sed -i s/9091/9092/ cluster.yaml", "", "port 9092 twice"),
        ("rm admin-token", "", "admin-token is missing"),
        ("rm accounts.yaml", "", "accounts.yaml is missing"),
        ("rm quorum.yaml", "", "quorum.yaml is missing"),
        ("rm broker.properties", "", "broker.properties is missing"),
        ("rm cluster.yaml", NEW, "cluster.yaml is missing"),
        (
            ": > nodes/meta-1/node.key",
            "",
            "node.key must be generated",
        ),
        (
            "cp nodes/meta-1/{rest,node}.key",
            "",
            "node.key must be generated",
        ),
        (
            "sed -i '/^clusterId/s/prod/other/' cluster.yaml",
            "",
            "ID cannot change",
        ),
        (
            "sed -i 's/^aliases:.*/aliases: {k9: [a]}/' cluster.yaml",
            "",
            "unknown host k9",
        ),
        ("rm peer-ca.*", "", "peer-ca.pem is missing"),
        ("rm peer-ca.key", "--renew", "peer-ca.key is needed"),
        ("cp client-ca.key peer-ca.key", "--renew", "does not match"),
        (
            "cat peer-ca.key >> peer-ca.pem",
            "",
            "contains a private key",
        ),
        ("cp client-ca.pem peer-ca.pem", "", "was not issued by"),
        (
            "mv peer-ca.pem old-peer-ca.pem; rm peer-ca.key",
            "--renew",
            "do not trust",
        ),
    ] {
        shell.out(&format!("rm -r prod; cp -a saved prod; cd prod; {edit}"))?;
        is_rejected(&shell, flags, reason)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs dmqctl and openssl: cargo xtask test ctl"]
fn existing_configuration_and_ca_are_adopted() -> anyhow::Result<()> {
    let shell = Shell::new("")?;
    shell.out(&format!(
        "{}
         mkdir prod; cd prod; new_ca peer-ca; sha256sum peer-ca.* > ../digests
         echo 'dmq.kraft: {{node-id: 2, cluster.id: Qg==, cluster.nodes: [{{id: 7, host: a, port: 9193}}]}}
kafka: {{port: 9093, sasl-mechanisms: [SCRAM-SHA-512]}}' > quorum.yaml",
        include_str!("../certificates.sh")
    ))?;
    has(&shell.exits(0, PROVISION)?, &["if these nodes are running"]);
    shell.out(
        "cd prod; sha256sum -c ../digests; openssl verify -CAfile peer-ca.pem nodes/a/node.pem",
    )?;
    let expected = [
        "node-id: 7",
        "Qg==",
        "port: 9193",
        "kafka.port: 9093",
        "auth.file",
    ];
    has(&shell.out("cat prod/nodes/a/quorum.yaml")?, &expected);
    Ok(())
}

#[test]
#[ignore = "needs dmqctl and openssl: cargo xtask test ctl"]
fn host_with_a_node_and_a_broker_loses_only_the_one_that_is_named() -> anyhow::Result<()> {
    let shell = provisioned()?;
    let added = shell.out(&format!("{PROVISION} --brokers meta-1"))?;
    is_rejected(&shell, "--remove meta-1", "a node and a broker")?;
    has(&added, &["Added broker 4 on meta-1."]);
    changed(&shell, "--remove brokers/meta-1")?;
    shell.out("test -e prod/nodes/meta-1/node.key -a ! -e prod/brokers/meta-1")?;
    Ok(())
}

#[test]
#[ignore = "needs dmqctl and openssl: cargo xtask test ctl"]
fn every_run_warns_about_an_old_ca_and_open_ports() -> anyhow::Result<()> {
    let shell = provisioned()?;
    shell.out("cd prod; mv {,old-}peer-ca.pem; rm peer-ca.key; echo auth.file: >> quorum.yaml")?;
    for flags in ["", "--renew"] {
        let printed = shell.exits(0, &format!("{PROVISION} {flags}"))?;
        has(
            &printed,
            &["still trust old-peer-ca.pem", "`insecure: true`"],
        );
    }
    shell.out("rm prod/old-peer-ca.pem; echo insecure: true >> prod/quorum.yaml")?;
    assert!(!shell.exits(0, PROVISION)?.contains("warning"));
    Ok(())
}

#[test]
#[ignore = "needs dmqctl and openssl: cargo xtask test ctl"]
fn units_lose_their_byte_order_marks() -> anyhow::Result<()> {
    let shell = provisioned()?;
    shell.out(r"sed -i '1s/^/\xef\xbb\xbf/' prod/*.service")?;
    assert_eq!(changed(&shell, "")?, [""; 0]);
    Ok(())
}

/// Leaves `prod` as the guides of 0.6.0 do after they have secured a Kafka cluster, and a copy of it
/// in `saved`.
fn secured_by_hand() -> anyhow::Result<Shell> {
    let shell = Shell::new("")?;
    let scripts = [
        include_str!("../certificates.sh"),
        include_str!("secured-0.6.0.sh"),
    ];
    shell.out(&scripts.concat())?;
    Ok(shell)
}

fn edit_copy(shell: &Shell, edit: &str) -> anyhow::Result<String> {
    let functions = include_str!("../certificates.sh");
    shell.out(&format!(
        "{functions}\nrm -r prod; cp -a saved prod; cd prod; {edit}"
    ))
}

#[test]
#[ignore = "needs dmqctl and openssl: cargo xtask test ctl"]
fn secured_directory_keeps_its_credentials_and_names() -> anyhow::Result<()> {
    let shell = secured_by_hand()?;
    changed(&shell, "")?;
    let renewed = shell.out(&format!("{PROVISION} --renew"))?;
    shell.out(
        "set -e
         for file in saved/*; do cmp $file prod/${file#*/}; done
         for dir in prod/nodes/meta-{1,2,3}; do
           for file in {peer,client,kafka}-ca.pem admin-token accounts.yaml; do
             cmp saved/$file $dir/$file
           done
           openssl verify -CAfile saved/peer-ca.pem $dir/node.pem
           openssl verify -CAfile saved/client-ca.pem -verify_hostname meta.test $dir/rest.pem
           openssl verify -CAfile saved/client-ca.pem -verify_ip 192.0.2.9 $dir/rest.pem
           test ! -e $dir/kafka.pem
         done",
    )?;
    has(
        &renewed,
        &["your own certificates: tls.kafka.certificate-file,"],
    );
    let restart = shell.exits(1, "prod/deploy.sh restart-brokers")?;
    has(&restart, &["lists no brokers"]);
    Ok(())
}

#[test]
#[ignore = "needs dmqctl and openssl: cargo xtask test ctl"]
fn adoption_trusts_no_retired_ca() -> anyhow::Result<()> {
    let shell = secured_by_hand()?;
    for name in ["peer-ca", "client-ca"] {
        edit_copy(&shell, &format!("mv {{,old-}}{name}.pem; new_ca {name}"))?;
        is_rejected(
            &shell,
            "",
            &format!("old-{name}.pem is from a rotation by hand"),
        )?;
    }
    // The first run copies this CA to the nodes, but only a run with brokers manages it.
    edit_copy(
        &shell,
        "mv {,old-}kafka-ca.pem; new_ca kafka-ca; echo kafka.brokers.listener: >> quorum.yaml",
    )?;
    changed(&shell, "")?;
    is_rejected(&shell, "--brokers 3=kafka-3", "old-kafka-ca.pem is from")
}

#[test]
#[ignore = "needs dmqctl and openssl: cargo xtask test ctl"]
fn adoption_replaces_nothing_that_is_in_use() -> anyhow::Result<()> {
    let shell = secured_by_hand()?;
    for (edit, flags, reason) in [
        ("rm peer-ca.*", "", "prod/peer-ca.pem"),
        ("rm client-ca.*", "", "prod/client-ca.pem"),
        ("rm admin-token", "", "prod/admin-token"),
        ("rm accounts.yaml", "", "prod/accounts.yaml"),
        (
            "rm kafka-ca.*; echo kafka.brokers.listener: >> quorum.yaml",
            "--brokers 3=kafka-3",
            "prod/kafka-ca.pem",
        ),
        ("sed -i /^auth.file/d quorum.yaml", "", "lacks `auth.file`"),
        (
            "sed -i /^auth.file/d quorum.yaml
             echo 'nodes: {1: meta-1, 2: meta-2, 3: meta-3}' > cluster.yaml",
            "",
            "lacks `auth.file`",
        ),
        (
            "echo 'brokers: {0: kafka-0}' > cluster.yaml",
            "",
            "would set `kafka.brokers.listener`",
        ),
        (
            "sed -i '/ raft:/d; /log-dir/d' quorum.yaml",
            "",
            "would not find their data",
        ),
        ("cp controller-1.pem kafka.pem", "", "does not list meta-2"),
        (
            "issue client-ca rest-2 'DNS:*.meta.test'",
            "",
            "under `aliases`",
        ),
    ] {
        edit_copy(&shell, edit)?;
        is_rejected(&shell, flags, reason)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs dmqctl and openssl: cargo xtask test ctl"]
fn rotation_keeps_the_old_ca_until_own_certificates_are_replaced() -> anyhow::Result<()> {
    let shell = secured_by_hand()?;
    edit_copy(
        &shell,
        "echo kafka.brokers.listener: >> quorum.yaml
         echo log.dirs=/data > broker.properties
         mkdir -p nodes/meta-1; cp controller-1.pem nodes/meta-1/kafka.pem",
    )?;
    changed(&shell, "--brokers 3=kafka-3")?;
    shell.out("cd prod; mv {,old-}kafka-ca.pem; mv {,old-}kafka-ca.key")?;
    changed(&shell, "")?;
    changed(&shell, "--renew")?;
    shell.out("rm prod/old-kafka-ca.*")?;
    is_rejected(&shell, "", "stop trusting the CA of nodes/meta-1/kafka.pem")?;

    shell.out(&format!(
        "{}\ncd prod; issue kafka-ca controller-1 DNS:meta-1
         cp controller-1.pem nodes/meta-1/kafka.pem",
        include_str!("../certificates.sh")
    ))?;
    changed(&shell, "").map(drop)
}

#[test]
#[ignore = "needs dmqctl and openssl: cargo xtask test ctl"]
fn broker_of_an_adopted_cluster_changes_nothing_on_the_nodes() -> anyhow::Result<()> {
    let shell = secured_by_hand()?;
    shell.out("sed -i /^kafka.super-users/d prod/quorum.yaml")?;
    changed(&shell, "")?;
    is_rejected(&shell, "--brokers kafka-3", "ID=kafka-3")?;
    let flags = "--brokers 2=kafka-2,3=kafka-3";
    is_rejected(
        &shell,
        flags,
        "`kafka.super-users`, `kafka.brokers.listener`",
    )?;
    shell.out(r"printf 'kafka.super-users:\nkafka.brokers.listener:\n' >> prod/quorum.yaml")?;
    is_rejected(&shell, flags, "including log.dirs")?;
    shell.out("echo log.dirs=/data > prod/broker.properties")?;
    let files = changed(&shell, flags)?;
    assert!(
        !files.iter().any(|file| file.starts_with("nodes/")),
        "{files:?}"
    );
    let properties = shell.out("cat prod/brokers/kafka-3/broker.properties")?;
    has(&properties, &["node.id=3\n"]);
    assert!(!properties.contains("replication.factor"));
    shell.out("cd prod; openssl verify -CAfile kafka-ca.pem -verify_hostname kafka.test brokers/kafka-2/broker.store")?;
    is_rejected(&shell, "--brokers kafka-4", "ID=kafka-4")
}
