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
         echo '# Zurich' >> cluster.yaml",
    )?;
    shell.out("dmqctl contexts set prod --url https://tunnel.test:1")?;
    changed(&shell, "--nodes meta-4 --renew")?;
    let expected = [
        "log.format: json",
        "\nsecret\n",
        "second-token",
        "shop",
        "# Zurich",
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
    shell.out("cp -a prod saved")?;
    for (edit, flags, reason) in [
        (":", "--cluster-id other", "belongs to the cluster prod"),
        (":", "--nodes 1=other", "--remove meta-1"),
        (":", "--remove other", "has no host other"),
        (":", "--remove k0,k1,k2,k3", "last broker"),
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
        (
            "echo node.id=1 > broker.properties",
            "",
            "must not set node.id",
        ),
        ("echo '  - name: a' >> accounts.yaml", "", "accounts.yaml"),
        ("sed -i s/9091/9092/ cluster.yaml", "", "port 9092 twice"),
        ("rm admin-token", "", "admin-token is missing"),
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
