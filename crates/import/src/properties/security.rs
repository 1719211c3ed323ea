//! Translates the TLS, SASL and authorizer of the controller's listener. An accepted blocker never
//! leaves the listener without authentication.

use dmq_kafka::sasl::Mechanism;
use dmq_settings::table::{
    KAFKA_ACKNOWLEDGE_AUTHORIZER_OFF, KAFKA_SASL_MECHANISMS, KAFKA_SASL_PLAIN_USERS_FILE,
    TLS_KAFKA_CA_FILE, TLS_KAFKA_CERTIFICATE_FILE, TLS_KAFKA_KEY_FILE, TLS_KAFKA_MODE,
};

use super::file::items;
use super::jaas;
use super::table::{
    ALLOW_IF_NO_ACL, AUTHORIZER, CLIENT_AUTH, Feature, KEYSTORE, MECHANISMS, OWN_MECHANISM,
    PROTOCOL_MAP, PROTOCOLS, SUPER_USERS, TRUSTSTORE, of_listener, of_mechanism,
};
use super::translation::quoted;
use super::translator::Translator;
use crate::parent_of;

const GUIDE: &str = "docs/guides/secure-kafka.md#reuse-kafkas-keystores";
const SUPPORTED: &str = "only PLAIN, SCRAM-SHA-256 and SCRAM-SHA-512 are supported, and neither \
                         Kerberos nor OAuth; move the clients of this listener to one of those, or \
                         to certificates";

pub(super) fn translate(translator: &mut Translator<'_>, listener: &str) {
    let Some(features) = protocol(translator, listener) else {
        let text = format!("it has no valid protocol for the listener {listener}; add one");
        return translator.fail(PROTOCOL_MAP, &text);
    };
    translator.features.extend(features);
    if translator.has(Feature::Tls) {
        translator.set(TLS_KAFKA_MODE, "required");
        if requires_certificates(translator, listener) {
            translator.features.push(Feature::ClientCertificates);
        }
        tls_files(translator);
    }
    if translator.has(Feature::Sasl) {
        sasl(translator, listener);
    }
    authorizer(translator);
}

pub(super) fn protocol(
    translator: &mut Translator<'_>,
    listener: &str,
) -> Option<&'static [Feature]> {
    let find = |name: &str| {
        let mut all = PROTOCOLS.into_iter();
        let found = all.find(|(known, _)| known.eq_ignore_ascii_case(name.trim()));
        found.map(|(_, features)| features)
    };
    let Some(map) = translator.value(PROTOCOL_MAP) else {
        return find(listener).or(Some(&[]));
    };
    let mut pairs = items(map).filter_map(|pair| pair.split_once(':'));
    let (_, name) = pairs.find(|(name, _)| name.trim().eq_ignore_ascii_case(listener))?;
    find(name)
}

fn requires_certificates(translator: &mut Translator<'_>, listener: &str) -> bool {
    let Some(found) = translator.get(CLIENT_AUTH) else {
        return false;
    };
    let value = found.value.to_ascii_lowercase();
    if translator.has(Feature::Sasl) {
        // With SASL, Kafka ignores the key unless it has the listener's prefix.
        if value == "required" && found.key == of_listener(listener, CLIENT_AUTH) {
            let text = "a node cannot require both a certificate and SASL, so a password alone \
                        would be enough";
            translator.block(found.key, text);
        }
        return false;
    }
    if value == "requested" {
        let text = "optional client certificates are not supported, so they would be required; \
                    if the brokers have none, import a copy of the file that has `none`";
        translator.block(found.key, text);
    }
    value != "none"
}

/// Returns the location of a store if it is a PEM file.
fn pem_location(translator: &mut Translator<'_>, store: &str) -> Option<String> {
    let kind = translator.value(&format!("{store}.type"));
    kind.filter(|kind| kind.eq_ignore_ascii_case("PEM"))?;
    let location = translator.value(&format!("{store}.location"));
    location.map(str::to_owned)
}

/// Names the node's PEM files. Those that Kafka lacks get the names that `--write-pem` gives them.
fn tls_files(translator: &mut Translator<'_>) {
    let is_encrypted = translator.find("ssl.key.password").is_some();
    let own = pem_location(translator, KEYSTORE).filter(|_| !is_encrypted);
    if let Some(own) = &own {
        translator.report(&format!(
            "to do: make {own} readable by the node's user, and correct the path on each machine \
             that has another"
        ));
    }
    let mut files = vec![
        (TLS_KAFKA_CERTIFICATE_FILE, own.clone(), "kafka.pem"),
        (TLS_KAFKA_KEY_FILE, own, "kafka.key"),
    ];
    if translator.has(Feature::ClientCertificates) {
        let trusted = pem_location(translator, TRUSTSTORE);
        files.push((TLS_KAFKA_CA_FILE, trusted, "kafka-ca.pem"));
    }
    let directory = parent_of(translator.request.node_config);
    let needs_conversion = files.iter().any(|(_, location, _)| location.is_none());
    for (setting, location, name) in files {
        let converted = || directory.join(name).display().to_string();
        translator.set(setting, location.unwrap_or_else(converted));
    }
    let mut text = "to do: on each controller, check the certificates with `dmq-metadata kafka \
                    check-certificates`"
        .to_owned();
    if needs_conversion {
        text = format!(
            "{text}, and convert them with `--write-pem {}`",
            directory.display()
        );
    }
    translator.report(&format!("{text}; see {GUIDE}"));
}

fn sasl(translator: &mut Translator<'_>, listener: &str) {
    let is_supported = |name: &&str| Mechanism::ALL.iter().any(|it| it.as_str() == *name);
    // Kafka's default is Kerberos.
    let found = translator.get(MECHANISMS);
    let (key, value) = found.map_or((MECHANISMS, "GSSAPI"), |it| (it.key, it.value));
    let (supported, others): (Vec<&str>, Vec<&str>) = items(value).partition(is_supported);
    if supported.is_empty() {
        return translator.fail(key, SUPPORTED);
    }
    let own = translator.value(OWN_MECHANISM);
    if own.is_some_and(|own| !is_supported(&own)) {
        translator.fail(OWN_MECHANISM, SUPPORTED);
    } else if !others.is_empty() {
        translator.block(key, SUPPORTED);
    }
    translator.set(KAFKA_SASL_MECHANISMS, supported.join(","));
    for mechanism in supported {
        let key = of_mechanism(listener, mechanism, "sasl.server.callback.handler.class");
        if translator.find(&key).is_some() {
            let text = "Java plugins are not supported; the nodes accept only the PLAIN users of \
                        the JAAS configuration and the stored SCRAM credentials";
            translator.block(&key, text);
        }
        if mechanism == Mechanism::Plain.as_str() {
            plain_users(translator, listener);
        }
    }
}

fn plain_users(translator: &mut Translator<'_>, listener: &str) {
    let key = of_mechanism(listener, Mechanism::Plain.as_str(), "sasl.jaas.config");
    let text = match translator.value(&key).map(jaas::users) {
        Some(Some(users)) if !users.is_empty() => {
            let line = |(user, password): (&String, &String)| {
                format!("{}: {}\n", quoted(user), quoted(password))
            };
            let contents = users.iter().map(line).collect();
            return translator.set_file(KAFKA_SASL_PLAIN_USERS_FILE, "plain-users.yaml", contents);
        }
        Some(Some(_)) => "it has no users; add user_NAME=\"PASSWORD\" for each client",
        Some(None) => "it is malformed; expected MODULE required NAME=\"VALUE\" ...;",
        None => {
            "it is not set, so the users of PLAIN are unknown; import a copy of the file in which \
             it has the PlainLoginModule entry of the controller's JAAS file"
        }
    };
    translator.fail(&key, text);
}

fn authorizer(translator: &mut Translator<'_>) {
    if translator.find(AUTHORIZER).is_some() {
        translator.features.push(Feature::Authorizer);
        let allows = translator.value(ALLOW_IF_NO_ACL);
        let allows = allows.is_some_and(|it| it.eq_ignore_ascii_case("true"));
        if translator.find(SUPER_USERS).is_some() {
            return;
        }
        if !allows && !translator.request.overview.has_acls {
            let text = "it is not set, and the cluster has no ACLs, so the nodes would allow every \
                        request; import a copy of the file in which it lists the brokers and the \
                        administrators";
            translator.fail(SUPER_USERS, text);
        } else if allows && translator.has(Feature::Sasl) {
            // A node needs this for SASL without super users. The authorizer stays on regardless.
            translator.set(KAFKA_ACKNOWLEDGE_AUTHORIZER_OFF, "true");
        }
    } else if translator.request.overview.has_acls {
        let text = "it is not set, but the cluster has ACLs, which the nodes would enforce on the \
                    brokers too; delete them, or import a copy of the file that has this key and \
                    super.users";
        translator.fail(AUTHORIZER, text);
    } else {
        translator.set(KAFKA_ACKNOWLEDGE_AUTHORIZER_OFF, "true");
        translator.report("  as on KRaft, no authorizer restricts the clients of the listener");
    }
}
