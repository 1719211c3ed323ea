//! A file on the command line: a keystore, or Kafka properties that describe one.

use std::collections::BTreeMap;
use std::path::Path;

use dmq_files::text;
use dmq_import::properties::Properties;
use dmq_kafka::principal_mapper::PrincipalMapper;
use dmq_runtime::config::file_watcher;
use dmq_runtime::net::tls::keystore::{self, KeyEntry, Keystore};
use rustls::pki_types::CertificateDer;

const FILE_BYTES_MAX: u32 = 1 << 20;

pub(super) struct Source {
    content: Content,
    /// From the command line and the environment.
    passwords: Vec<String>,
}

enum Content {
    Store(Vec<u8>),
    Properties(Listener),
}

/// The settings of a server's controller listener, or those of a tool.
struct Listener {
    properties: BTreeMap<String, String>,
    /// `None` for a tool.
    name: Option<String>,
}

pub(super) fn read(file: &Path) -> Result<Vec<u8>, String> {
    file_watcher::read(file, FILE_BYTES_MAX).map_err(|error| error.to_string())
}

fn parse(file: &[u8]) -> Result<BTreeMap<String, String>, String> {
    Properties::parse(&text::properties_bytes(file)?).map(Properties::into_values)
}

impl Source {
    pub(super) fn open(file: &Path, passwords: &[String]) -> Result<Self, String> {
        let bytes = read(file)?;
        let text = text::decode_lossy(&bytes);
        // Properties can have PEM sections too.
        let is_pem = text.contains("-----BEGIN") && !text.contains("ssl.keystore.");
        let content = if keystore::is_binary(&bytes) || is_pem || text.is_empty() {
            Content::Store(bytes)
        } else {
            Content::Properties(Listener::new(parse(&bytes)?))
        };
        let passwords = passwords.to_vec();
        Ok(Self { content, passwords })
    }

    fn listener(&self) -> Option<&Listener> {
        match &self.content {
            Content::Store(_) => None,
            Content::Properties(listener) => Some(listener),
        }
    }

    /// Returns the security protocol, such as `SASL_SSL`, if the file states it.
    pub(super) fn protocol(&self) -> Option<String> {
        let listener = self.listener()?;
        let protocol = match &listener.name {
            Some(name) => listener
                .own_entry("listener.security.protocol.map", ":")
                .or_else(|| name.ends_with("SSL").then_some(name.as_str()))
                .unwrap_or("PLAINTEXT"),
            None => listener.get("security.protocol")?,
        };
        Some(protocol.to_ascii_uppercase())
    }

    /// Returns `None` for a keystore.
    pub(super) fn asks_for_certificates(&self) -> Option<bool> {
        let listener = self.listener()?;
        let mode = listener.get("ssl.client.auth");
        Some(mode.is_some_and(|mode| !mode.eq_ignore_ascii_case("none")))
    }

    /// Whether this client checks a server's host name. Returns `None` for a keystore.
    pub(super) fn verifies_hosts(&self) -> Option<bool> {
        Some(
            self.listener()?
                .get("ssl.endpoint.identification.algorithm")
                != Some(""),
        )
    }

    /// Returns the hosts at which brokers reach this controller.
    pub(super) fn hosts(&self) -> Vec<String> {
        let Some(listener) = self.listener() else {
            return Vec::new();
        };
        let voter = listener.list("controller.quorum.voters").find_map(|voter| {
            let (id, address) = voter.split_once('@')?;
            (Some(id) == listener.get("node.id")).then_some(address)
        });
        let advertised = listener.own_entry("advertised.listeners", "://");
        let addresses = advertised.into_iter().chain(voter);
        let hosts = addresses.filter_map(|address| Some(address.rsplit_once(':')?.0));
        let hosts = hosts.filter(|host| !host.is_empty());
        let mut hosts: Vec<String> = hosts.map(str::to_owned).collect();
        hosts.dedup();
        hosts
    }

    pub(super) fn principal_mapper(&self) -> Result<PrincipalMapper, String> {
        const KEY: &str = "ssl.principal.mapping.rules";
        match self.listener().and_then(|listener| listener.get(KEY)) {
            Some(rules) => rules.parse().map_err(|error| format!("{KEY}: {error}")),
            None => Ok(PrincipalMapper::default()),
        }
    }

    pub(super) fn key_entries(&self) -> Result<Vec<KeyEntry>, String> {
        let store = self.store("keystore", &["certificate.chain", "key"])?;
        Ok(store.entries)
    }

    /// Returns the entry with this alias, or the only one.
    pub(super) fn key_entry(&self, alias: Option<&str>) -> Result<KeyEntry, String> {
        let mut entries = self.key_entries()?;
        let aliases: Vec<&str> = entries.iter().map(|entry| entry.alias.as_str()).collect();
        let index = match (alias, &aliases[..]) {
            (_, []) => return Err("it has no keystore, or no key in it".to_owned()),
            (None, [_]) => Some(0),
            (None, _) => None,
            (Some(alias), all) => all.iter().position(|it| it.eq_ignore_ascii_case(alias)),
        };
        let aliases = aliases.join(", ");
        let index = index.ok_or_else(|| format!("choose a key with --alias: {aliases}"))?;
        Ok(entries.swap_remove(index))
    }

    pub(super) fn trusted(&self) -> Result<Vec<CertificateDer<'static>>, String> {
        let trusted = self.store("truststore", &["certificates"])?.trusted;
        if trusted.is_empty() {
            let reason = "there is no trusted certificate; pass the clients' CAs with --truststore";
            return Err(reason.to_owned());
        }
        Ok(trusted)
    }

    /// Loads the keystore or the truststore, which is empty if the properties have none. `inline`
    /// are the settings that can hold it as PEM.
    fn store(&self, kind: &str, inline: &[&str]) -> Result<Keystore, String> {
        let listener = match &self.content {
            Content::Store(bytes) => return Keystore::parse(bytes, &self.passwords),
            Content::Properties(listener) => listener,
        };
        let mut passwords = Vec::new();
        for key in [&format!("ssl.{kind}.password"), "ssl.key.password"] {
            match listener.resolve(key) {
                Ok(password) => passwords.extend(password),
                Err(reason) if self.passwords.is_empty() => {
                    return Err(format!("{reason}; or pass it with --password-file"));
                }
                Err(_) => {}
            }
        }
        passwords.extend_from_slice(&self.passwords);
        let mut pem = Vec::new();
        for setting in inline {
            pem.extend(listener.resolve(&format!("ssl.{kind}.{setting}"))?);
        }
        if !pem.is_empty() {
            let store = Keystore::parse(pem.join("\n").as_bytes(), &passwords);
            return store.map_err(|reason| format!("ssl.{kind}.{}: {reason}", inline[0]));
        }
        let Some(file) = listener.resolve(&format!("ssl.{kind}.location"))? else {
            return Ok(Keystore::default());
        };
        let store = read(Path::new(&file)).and_then(|bytes| Keystore::parse(&bytes, &passwords));
        store.map_err(|reason| format!("the {kind} {file}: {reason}"))
    }
}

impl Listener {
    fn new(properties: BTreeMap<String, String>) -> Self {
        let names = properties.get("controller.listener.names");
        let name = names.and_then(|names| names.split(',').next());
        let name = name.map(|name| name.trim().to_ascii_uppercase());
        Self { properties, name }
    }

    fn get(&self, key: &str) -> Option<&str> {
        let name = self.name.as_deref().map(str::to_ascii_lowercase);
        let own = name.and_then(|name| self.properties.get(&format!("listener.name.{name}.{key}")));
        own.or_else(|| self.properties.get(key)).map(String::as_str)
    }

    fn list(&self, key: &str) -> impl Iterator<Item = &str> {
        self.get(key).unwrap_or_default().split(',').map(str::trim)
    }

    /// Returns what a list such as `A:SSL,B:PLAINTEXT` has for this listener.
    fn own_entry(&self, key: &str, separator: &str) -> Option<&str> {
        self.list(key).find_map(|entry| {
            let (name, value) = entry.split_once(separator)?;
            let is_own = name.trim().eq_ignore_ascii_case(self.name.as_ref()?);
            is_own.then_some(value.trim())
        })
    }

    /// Returns a value that is not empty, from one of Kafka's own config providers if it is a
    /// reference such as `${file:/etc/kafka/secrets.properties:password}`.
    fn resolve(&self, key: &str) -> Result<Option<String>, String> {
        let Some(value) = self.get(key).filter(|value| !value.is_empty()) else {
            return Ok(None);
        };
        let reference = value.strip_prefix("${").and_then(|it| it.strip_suffix('}'));
        let provided = reference.and_then(|reference| {
            let (provider, rest) = reference.split_once(':')?;
            let class = self.get(&format!("config.providers.{provider}.class"))?;
            Some((class, rest.split_once(':').unwrap_or(("", rest))))
        });
        let Some((class, (path, name))) = provided else {
            return Ok(Some(value.to_owned()));
        };
        let found = match class.strip_prefix("org.apache.kafka.common.config.provider.") {
            Some("EnvVarConfigProvider") => std::env::var(name).map_err(|it| it.to_string()),
            Some("DirectoryConfigProvider") => {
                read(&Path::new(path).join(name)).and_then(|bytes| text::decode(&bytes))
            }
            Some("FileConfigProvider") => read(Path::new(path)).and_then(|bytes| {
                let value = parse(&bytes)?.remove(name);
                value.ok_or_else(|| "the file lacks that key".to_owned())
            }),
            _ => Err(format!("only Kafka can run {class}")),
        };
        let found = found.map_err(|reason| format!("{key}={value}: {reason}; make it readable"));
        found.map(|found| Some(found.trim().to_owned()))
    }
}
