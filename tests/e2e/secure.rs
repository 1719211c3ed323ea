//! Tests enabling TLS and accounts, renewing certificates, rotating CAs and disabling it all again,
//! under load and with the operator killed at each step.

use std::collections::BTreeSet;
use std::time::Instant;

use anyhow::{Context as _, ensure};
use dmq_api::client::{http_builder, trusting};
use dmq_harness::kube::{
    CertManager, Load, Namespace, Operator, Quorum, apply, get, kubectl, start_s3, until,
};
use dmq_operator::certificates::{
    InSecret as _, authority_of, bundle, issue, new_authority, value,
};
use dmq_operator::observed::Bundle;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt as _;
use reqwest::Method;
use serde_json::{Value, json};

const SPEC: &str = "  store: {sqlite: {storage: {size: 1Gi}}}
  storage: {size: 1Gi, retentionPolicy: {whenDeleted: Delete}}
  updateStrategy: {minReadySeconds: 0}";
const TOKEN: &str = "t0p-secret";
/// A CA issuer, made as cert-manager's documentation recommends.
const ISSUER: &str = "
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: self-signed}
spec: {selfSigned: {}}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: our-ca}
spec: {isCA: true, commonName: our-ca, secretName: our-ca, issuerRef: {name: self-signed}}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: ours}
spec: {ca: {secretName: our-ca}}";
/// The name of both the Certificate and its Secret.
const ISSUED: &str = "meta-peers-issued";

struct Scenario {
    operator: Operator,
    quorum: Quorum,
}

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn tls_and_accounts_are_enabled_rotated_and_disabled_under_load() -> anyhow::Result<()> {
    let operator = Operator::install()?;
    let namespace = Namespace::new("e2e-secure")?;
    let ns = namespace.name();
    let quorum = Quorum::apply(
        ns,
        "meta",
        &format!("{SPEC}\n  insecure: true\n  tls: {{peers: {{mode: Disabled}}}}"),
    )?;
    quorum.wait_settled()?;
    let scenario = Scenario { operator, quorum };
    scenario.write_users("admin")?;

    let plain = Load::start(ns, "plain", "meta-controller")?;
    scenario.change("TLS on", json!({
        "tls": {"peers": {"mode": "SelfManaged"}, "clients": {"allowPlaintext": true, "dnsNames": ["localhost"]}},
        "auth": {"usersSecretRef": {"name": "users"}, "tokens": ["broker", "writer", "reader"], "required": false},
    }))?;
    finish(plain)?;
    let secure = Load::start_secure(ns, "secure", "meta", "users")?;
    scenario.change(
        "TLS and accounts required",
        json!({"tls": {"clients": {"allowPlaintext": false}}, "auth": {"required": true}}),
    )?;

    let pods = scenario.quorum.pod_uids()?;
    scenario.tokens_have_their_roles()?;
    scenario.backup_succeeds()?;
    scenario.certificate_is_renewed()?;
    scenario.leaked_ca_is_replaced()?;
    let cert_manager = scenario.missing_cert_manager_is_reported_until_it_starts()?;
    scenario
        .cert_manager_takes_over_peer_tls()
        .and_then(|()| scenario.key_type_and_common_name_are_changed())
        .and_then(|()| scenario.mistyped_issuer_is_reported())
        .with_context(|| format!("cert-manager logged:\n{}", cert_manager.log()))?;
    let secure = scenario.user_supplies_client_port_certificate(secure)?;
    assert_eq!(
        scenario.quorum.pod_uids()?,
        pods,
        "credential changes must not restart pods"
    );

    scenario.change("TLS off for peers", json!({"tls": {"peers": {"mode": "Disabled"}, "clients": {"allowPlaintext": true}}, "auth": null}))?;
    finish(secure)?;
    let plain = Load::start(ns, "plain", "meta-controller")?;
    scenario.change("TLS off for clients", json!({"tls": null}))?;
    scenario.quorum.same_state_everywhere()?;
    finish(plain)?;
    let loaded = &scenario.quorum.read_pod("meta-0", "/quorum")?["security"];
    assert_eq!(
        [&loaded["peers"]["mode"], &loaded["server"]["mode"]],
        ["disabled"; 2]
    );
    namespace.passed();
    Ok(())
}

fn finish(load: Load) -> anyhow::Result<()> {
    let report = load.wait_more(50)?;
    println!(
        "FIGURE {} writes, max write gap: {} ms",
        report.acked,
        report.max_gap.as_millis()
    );
    ensure!(report.failed == 0, "{report:?}");
    load.stop()
}

impl Scenario {
    fn tokens_have_their_roles(&self) -> anyhow::Result<()> {
        let token = |role: &str| self.text(&format!("meta-{role}-token"), "token");
        let loaded = self.loaded()?;
        assert_eq!(
            [&loaded["peers"]["mode"], &loaded["server"]["mode"]],
            ["required"; 2]
        );
        for role in ["reader", "broker", "writer"] {
            let (status, body) = self.call(Method::PUT, "/features", &token(role)?)?;
            ensure!(
                status == 403 && body.to_string().contains(&format!("has the {role} role")),
                "{body}"
            );
        }
        // Token rotation must work even while the user-supplied accounts are invalid.
        self.write_users("chief")?;
        let described = self
            .quorum
            .wait_described(&["AccountsUnusable", "unknown role `chief`"])?;
        let leaked = token("reader")?;
        kubectl(&[
            "delete",
            "secret",
            "meta-reader-token",
            "-n",
            self.quorum.namespace(),
        ])?;
        self.quorum.annotate("look=1")?;
        until("only the new token is accepted", || {
            let status = |token: &str| {
                self.call(Method::GET, "/brokers", token)
                    .map(|response| response.0)
            };
            Ok((status(&leaked)? == 401 && status(&token("reader")?)? == 200).then_some(()))
        })?;
        let shown = format!("{described}{}{:?}", Operator::log(), self.quorum.pods()?);
        for secret in [TOKEN, &leaked, &token("reader")?, "PRIVATE KEY"] {
            ensure!(!shown.contains(secret), "{secret} was leaked");
        }
        self.write_users("admin")
    }

    fn backup_succeeds(&self) -> anyhow::Result<()> {
        let ns = self.quorum.namespace();
        let spec = format!("{{clusterName: meta, destination: {}}}", start_s3(ns)?);
        apply(
            ns,
            &format!(
                "apiVersion: dmq.io/v1alpha1\nkind: DmqMetadataBackup\nmetadata: {{name: one}}\nspec: {spec}"
            ),
        )?;
        until("the backup is complete", || {
            Ok((get(&["dmqmb", "one", "-n", ns])?["status"]["phase"] == "Completed").then_some(()))
        })
    }

    /// Shortening the lifetime makes the certificate due for renewal immediately.
    fn certificate_is_renewed(&self) -> anyhow::Result<()> {
        let before = self.loaded()?["peers"].clone();
        self.quorum
            .patch(&json!({"tls": {"peers": {"certificateDays": 45}}}))?;
        until("the node has a new certificate", || {
            Ok((self.loaded()?["peers"]["certificate"] != before["certificate"]).then_some(()))
        })?;
        assert_eq!(
            self.loaded()?["peers"]["authorities"],
            before["authorities"]
        );
        let end = bundle(&self.secret("meta-mounted-peers")?)
            .unwrap()
            .leaf
            .not_after;
        self.quorum
            .wait_described(&["CertificateRotated", &end.to_string()])?;
        let line = format!("port=\"peers\"}} {}", end.as_second());
        until("the metrics show the new expiry", || {
            Ok(self.operator.metrics()?.contains(&line).then_some(()))
        })
    }

    fn leaked_ca_is_replaced(&self) -> anyhow::Result<()> {
        kubectl(&[
            "delete",
            "secret",
            "meta-peers-authority",
            "-n",
            self.quorum.namespace(),
        ])?;
        self.killed_in_each_step("peer CA rotation", || {
            let new = authority_of(&self.secret("meta-peers-authority")?).unwrap();
            self.trusts_only("peers", &new.fingerprint)
        })
    }

    fn missing_cert_manager_is_reported_until_it_starts(&self) -> anyhow::Result<CertManager> {
        // A killed test may have left it behind.
        let crd = "crd/certificates.cert-manager.io";
        kubectl(&["delete", crd, "--ignore-not-found"])?;
        self.quorum.patch(
            &json!({"tls": {"peers": {"mode": "CertManager", "issuerRef": {"name": "ours"}}}}),
        )?;
        self.quorum
            .wait_described(&["cert-manager is not installed"])?;
        CertManager::start()
    }

    fn cert_manager_takes_over_peer_tls(&self) -> anyhow::Result<()> {
        let ns = self.quorum.namespace();
        apply(ns, ISSUER)?;
        let issued = self.wait_issued(&format!("meta.{ns}.svc"), "EC PRIVATE KEY")?;
        let lifetime = issued.leaf.not_after.duration_since(issued.leaf.not_before);
        assert_eq!(lifetime.as_hours(), 45 * 24);
        until("the node no longer trusts the old CA", || {
            let trusted = &self.loaded()?["peers"]["authorities"];
            Ok((*trusted == json!([issued.signer.fingerprint])).then_some(()))
        })
    }

    /// cert-manager writes an RSA key in PKCS#1 format.
    fn key_type_and_common_name_are_changed(&self) -> anyhow::Result<()> {
        let peers = json!({"keyType": "RSA2048", "commonName": "peers.example"});
        self.quorum.patch(&json!({"tls": {"peers": peers}}))?;
        self.wait_issued("peers.example", "RSA PRIVATE KEY")?;
        Ok(())
    }

    /// Waits until cert-manager has issued a certificate with this common name and this PEM label
    /// on its key, and the node has loaded it.
    fn wait_issued(&self, common_name: &str, key_label: &str) -> anyhow::Result<Bundle> {
        let issued = until("cert-manager has issued the certificate", || {
            let secret = self.secret(ISSUED)?;
            // cert-manager copies this from the certificate.
            let name = secret.annotations().get("cert-manager.io/common-name");
            let is_issued = name.is_some_and(|name| name == common_name);
            Ok(bundle(&secret).ok().filter(|_| is_issued))
        })?;
        let key = self.text(ISSUED, "tls.key")?;
        ensure!(key.contains(key_label), "{:?}", key.lines().next());
        until("the node has loaded the certificate", || {
            let loaded = &self.loaded()?["peers"]["certificate"];
            Ok((*loaded == *issued.leaf.fingerprint).then_some(()))
        })?;
        Ok(issued)
    }

    /// The Secret stays usable, so only the Certificate's condition shows the mistake.
    fn mistyped_issuer_is_reported(&self) -> anyhow::Result<()> {
        for (issuer, expected) in [("typo", "False"), ("ours", "True")] {
            self.quorum
                .patch(&json!({"tls": {"peers": {"issuerRef": {"name": issuer}}}}))?;
            let message = until("the Ready condition is reflected", || {
                let status = self.quorum.status()?;
                let (valid, _, message) =
                    Quorum::condition(&status, "CertificatesValid").context("no condition")?;
                let is_reported = message.contains("Issuer typo")
                    && message.contains("Secret was previously issued by");
                ensure!(
                    valid == expected && is_reported == (expected == "False"),
                    "{valid}: {message}"
                );
                Ok(Some(message.to_owned()))
            })?;
            println!("with the issuer `{issuer}`: {message}");
        }
        Ok(())
    }

    /// Returns a new load generator that also trusts the new CA.
    fn user_supplies_client_port_certificate(&self, old: Load) -> anyhow::Result<Load> {
        let ns = self.quorum.namespace();
        let mut names: BTreeSet<String> = [
            "localhost".to_owned(),
            "meta-controller".to_owned(),
            format!("meta.{ns}.svc"),
        ]
        .into();
        self.write_certificate("mine", &names, 20)?;
        self.quorum.patch(
            &json!({"tls": {"clients": {"mode": "Secrets", "secretRef": {"name": "mine"}}}}),
        )?;
        self.quorum.wait_described(&[
            "CertificateUnusable",
            "lacks the subject alternative names meta-0.meta-raft",
        ])?;
        names.insert(format!("*.meta-raft.{ns}.svc.cluster.local"));
        let ca = self.write_certificate("mine", &names, 20)?;
        self.quorum
            .wait_described(&["Clients must trust the new CA"])?;
        finish(old)?;
        let new = Load::start_secure(ns, "secure", "meta", "users")?;
        self.quorum
            .patch(&json!({"tls": {"clients": {"authorityNoticeSeconds": 0}}}))?;
        self.operator.kill()?;
        until("the old CA is removed", || {
            Ok(self.trusts_only("clients", &ca)?.then_some(()))
        })?;
        self.quorum
            .wait_described(&["Warning  CertificateExpiring"])?;
        Ok(new)
    }

    /// Patches the spec and waits until the change is rolled out.
    #[expect(
        clippy::needless_pass_by_value,
        reason = "callers always pass a temporary"
    )]
    fn change(&self, what: &str, spec: Value) -> anyhow::Result<()> {
        self.quorum.patch(&spec)?;
        self.killed_in_each_step(what, || {
            let object = self.quorum.object()?;
            let status = &object["status"];
            let is_ready =
                Quorum::condition(status, "Ready").is_some_and(|ready| ready.0 == "True");
            Ok(is_ready && status["observedGeneration"] == object["metadata"]["generation"])
        })
    }

    /// Kills the operator immediately, and again whenever it changes the pod template or the peer
    /// Secret.
    fn killed_in_each_step(
        &self,
        what: &str,
        is_done: impl Fn() -> anyhow::Result<bool>,
    ) -> anyhow::Result<()> {
        let (started, mut steps) = (Instant::now(), Vec::new());
        // Each step gets its own timeout.
        while let Some(step) = until(what, || {
            let set = get(&["sts", "meta", "-n", self.quorum.namespace()])?;
            let secret = self.secret("meta-mounted-peers").ok();
            let step = (
                set["metadata"]["generation"].clone(),
                secret.map(|secret| secret.metadata.resource_version),
            );
            if steps.last() == Some(&step) {
                return Ok(is_done()?.then_some(None));
            }
            Ok(Some(Some(step)))
        })? {
            steps.push(step);
            self.operator.kill()?;
        }
        println!(
            "FIGURE {what}: {:.1} s, operator killed {} times",
            started.elapsed().as_secs_f64(),
            steps.len()
        );
        Ok(())
    }

    fn trusts_only(&self, port: &str, ca: &str) -> anyhow::Result<bool> {
        let mounted = bundle(&self.secret(&format!("meta-mounted-{port}"))?).unwrap();
        Ok(mounted.authorities.iter().eq([ca]))
    }

    /// Writes the load generator's account with a BOM and CRLF line endings, as a Windows editor
    /// would.
    fn write_users(&self, role: &str) -> anyhow::Result<()> {
        let hash = dmq_files::accounts::hash(TOKEN);
        let file =
            format!("\u{feff}accounts:\r\n- {{name: load, role: {role}, tokens: ['{hash}']}}\r\n");
        self.write_secret("users", &[("accounts.yaml", &file), ("token", TOKEN)])
    }

    /// Writes a certificate signed by a new CA, and returns the CA's fingerprint.
    fn write_certificate(
        &self,
        name: &str,
        names: &BTreeSet<String>,
        days: i32,
    ) -> anyhow::Result<String> {
        let ca = new_authority(name, 365, Timestamp::now())?;
        let pair = issue(&ca, names, days, Timestamp::now())?;
        self.write_secret(name, &pair.with(&ca.certificate))?;
        Ok(bundle(&self.secret(name)?).unwrap().signer.fingerprint)
    }

    /// Writes a Secret and triggers a reconcile, to avoid waiting 30 s for the next one.
    fn write_secret(&self, name: &str, data: &[(&str, &str)]) -> anyhow::Result<()> {
        let data: Value = data.iter().copied().collect();
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data});
        apply(self.quorum.namespace(), &secret.to_string())?;
        self.quorum.annotate(&format!("look={}", Timestamp::now()))
    }

    fn secret(&self, name: &str) -> anyhow::Result<Secret> {
        Ok(serde_json::from_value(get(&[
            "secret",
            name,
            "-n",
            self.quorum.namespace(),
        ])?)?)
    }

    fn text(&self, name: &str, key: &str) -> anyhow::Result<String> {
        let secret = self.secret(name)?;
        let bytes = value(&secret, key).map_err(anyhow::Error::msg)?;
        Ok(String::from_utf8(bytes.to_vec())?)
    }

    /// Returns the security settings that `meta-0` has loaded.
    fn loaded(&self) -> anyhow::Result<Value> {
        let (status, quorum) = self.call(Method::GET, "/quorum", TOKEN)?;
        ensure!(status == 200, "{quorum}");
        Ok(quorum["security"].clone())
    }

    /// Sends a request to `meta-0` as a user would, through a port-forward and trusting the
    /// published CAs.
    fn call(&self, method: Method, path: &str, token: &str) -> anyhow::Result<(u16, Value)> {
        let (_forward, address) = self.quorum.forward("meta-0")?;
        let tls = trusting(self.text("meta-client-ca", "ca.crt")?.as_bytes())?;
        let http = http_builder().tls_backend_preconfigured(tls).build()?;
        let url = format!(
            "https://{}/api/v1/metadata{path}",
            address.replace("127.0.0.1", "localhost")
        );
        tokio::runtime::Runtime::new()?.block_on(async {
            let response = http.request(method, url).bearer_auth(token).send().await?;
            Ok((response.status().as_u16(), response.json().await?))
        })
    }
}
