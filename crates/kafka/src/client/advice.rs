//! How to let the controller connect to the brokers, without harming their other clients.
//!
//! With `allow.everyone.if.no.acl.found`, a resource's first ACL locks everyone else out of it. That
//! setting is in the brokers' files, which the controller cannot see, so advice must hold either way.

use dmq_metadata::{Image, Listener};

use super::discovery::with_protocol;

const OPEN_BROKERS: &str = "the brokers have allow.everyone.if.no.acl.found=true";
const NOT_ANONYMOUS: &str = "If that principal is User:ANONYMOUS, as on a plaintext listener, grant \
    nothing, and set `kafka.brokers.listener` to a listener that authenticates its clients";
const USER: &str = "dmq-controller";

/// Returns the fix for a denial on the cluster. The denial shows that the cluster is not open, so
/// these ACLs lock no client out.
pub fn grant_on_cluster() -> String {
    format!(
        "allow the nodes' principal DESCRIBE_CONFIGS and DESCRIBE on the cluster. {NOT_ANONYMOUS}"
    )
}

/// Returns the fix for any denial on a topic, so that one grant is enough. Other topics may still be
/// open.
pub fn grant_on_topics() -> String {
    format!(
        "if {OPEN_BROKERS}, allow the nodes' principal READ only on the topics and prefixes that \
         already have ACLs, because an ACL on any other locks its clients out. Otherwise, allow it \
         READ on all topics. READ includes DESCRIBE, unless an ACL denies that. {NOT_ANONYMOUS}"
    )
}

/// Returns the numbered steps that set up a listener which needs credentials, if there is one.
pub fn setup_steps(image: &Image) -> Vec<String> {
    let find = |protocol| {
        image
            .brokers()
            .find_map(|it| with_protocol(it, protocol).next())
    };
    let mut steps = match (
        find("SASL_SSL").or_else(|| find("SASL_PLAINTEXT")),
        find("SSL"),
    ) {
        (Some(listener), _) => sasl_steps(listener, image.has_acls()),
        (None, Some(listener)) => vec![format!(
            "on every node, set `kafka.brokers.listener: {}` and `kafka.brokers.ca-file`, and for \
             mutual TLS also `kafka.brokers.certificate-file` and `kafka.brokers.key-file`",
            listener.name
        )],
        (None, None) => return Vec::new(),
    };
    steps.push(
        "restart the nodes, and grant any right that `dmqctl check` reports as denied".to_owned(),
    );
    let steps = steps.iter().enumerate();
    steps
        .map(|(at, step)| format!("{}. {step}", at + 1))
        .collect()
}

fn sasl_steps(listener: &Listener, has_acls: bool) -> Vec<String> {
    let mut steps = vec![format!(
        "create a user with `dmqctl users set {USER}`, or for PLAIN in the brokers' JAAS \
         configuration, and put its password in a file on every node"
    )];
    if has_acls {
        let add = format!("dmqctl acls add --allow-principal User:{USER}");
        steps.push(format!(
            "skip this step if {OPEN_BROKERS}, because it would lock clients out: run `{add} \
             --cluster --operation describe --operation describe-configs` and `{add} --topic '*' \
             --operation read`"
        ));
    }
    let Listener {
        name,
        security_protocol,
        ..
    } = listener;
    let authorities = match security_protocol.as_str() {
        "SASL_SSL" => ", `kafka.brokers.ca-file: <the CAs of the listener>`",
        _ => "",
    };
    steps.push(format!(
        "on every node, set `kafka.brokers.listener: {name}`, `kafka.brokers.security-protocol: \
         {security_protocol}`{authorities}, `kafka.brokers.sasl-user: {USER}` and \
         `kafka.brokers.sasl-password-file: <that file>`, and also `kafka.brokers.sasl-mechanism` \
         unless the listener offers SCRAM-SHA-512"
    ));
    steps
}
