//! The `tls.*` keys and their validation.

use std::path::PathBuf;

use dmq_settings::{Setting, table};

use super::values::Values;
use super::{ConfigError, TlsConfig};

/// A PEM file and the setting that points to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFile {
    /// The configuration key, such as `tls.peers.key-file`.
    pub setting: &'static str,
    pub path: PathBuf,
}

/// The PEM files of one port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// This node's certificate, followed by any intermediates.
    pub certificate: TlsFile,
    /// The certificate's private key.
    pub key: TlsFile,
    /// The trusted CAs. If `None`, the port does not request client certificates.
    pub authorities: Option<TlsFile>,
}

/// Returns the TLS settings for the peer port, or `None` for plaintext.
pub(super) fn peers(values: &Values<'_>) -> Result<Option<TlsConfig>, ConfigError> {
    let own = [table::TLS_PEERS_CERTIFICATE_FILE, table::TLS_PEERS_KEY_FILE];
    port(
        values,
        table::TLS_PEERS_MODE,
        own,
        Some(table::TLS_PEERS_CA_FILE),
    )
}

/// Returns the TLS settings for the REST port. Without a CA file, it accepts no client
/// certificates.
pub(super) fn server(values: &Values<'_>) -> Result<Option<TlsConfig>, ConfigError> {
    let own = [
        table::TLS_SERVER_CERTIFICATE_FILE,
        table::TLS_SERVER_KEY_FILE,
    ];
    let authorities = if_set(values, table::TLS_SERVER_CA_FILE);
    port(values, table::TLS_SERVER_MODE, own, authorities)
}

/// Returns the TLS settings for the management port, where the CA file is optional.
pub(super) fn management(values: &Values<'_>) -> Result<Option<TlsConfig>, ConfigError> {
    let own = [
        table::TLS_MANAGEMENT_CERTIFICATE_FILE,
        table::TLS_MANAGEMENT_KEY_FILE,
    ];
    let authorities = table::TLS_MANAGEMENT_CA_FILE;
    let authorities = values.path(authorities)?.map(|_| authorities);
    let config = port(values, table::TLS_MANAGEMENT_MODE, own, authorities)?;
    if config.is_some() && values.optional(table::MANAGEMENT_PORT)?.is_none() {
        return Err(ConfigError::Missing {
            key: table::MANAGEMENT_PORT.path,
            rule: "a port number, because `tls.management.mode` enables TLS",
        });
    }
    Ok(config)
}

/// Returns the TLS settings for the Kafka listener. With a CA file, it requires client
/// certificates.
pub(super) fn kafka(values: &Values<'_>) -> Result<Option<TlsConfig>, ConfigError> {
    let own = [table::TLS_KAFKA_CERTIFICATE_FILE, table::TLS_KAFKA_KEY_FILE];
    let authorities = if_set(values, table::TLS_KAFKA_CA_FILE);
    port(values, table::TLS_KAFKA_MODE, own, authorities)
}

fn if_set(values: &Values<'_>, setting: Setting) -> Option<Setting> {
    values.table.contains_key(setting.path).then_some(setting)
}

fn port(
    values: &Values<'_>,
    mode: Setting,
    [certificate, key]: [Setting; 2],
    authorities: Option<Setting>,
) -> Result<Option<TlsConfig>, ConfigError> {
    let text = values.text(mode)?;
    let text = text.as_deref().unwrap_or(mode.default);
    let is_required = match text.to_ascii_lowercase().as_str() {
        "disabled" => return Ok(None),
        "permissive" => false,
        "required" => true,
        _ => return Err(values.invalid(mode, text, mode.rule())),
    };
    let file = |setting: Setting| match values.path(setting)? {
        Some(path) => Ok(TlsFile {
            setting: setting.path,
            path,
        }),
        None => Err(ConfigError::Missing {
            key: setting.path,
            rule: "the path of a PEM file, because TLS is enabled on this port",
        }),
    };
    let files = TlsFiles {
        certificate: file(certificate)?,
        key: file(key)?,
        authorities: authorities.map(file).transpose()?,
    };
    Ok(Some(TlsConfig { is_required, files }))
}
