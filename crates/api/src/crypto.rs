//! Selects the cryptography for every TLS config.

use std::sync::Arc;

use rustls::crypto::{CryptoProvider, ring};
use rustls::{ClientConfig, ConfigBuilder, WantsVerifier};

/// Returns the process's default provider. If the program has not installed one, installs ring's.
pub fn provider() -> Arc<CryptoProvider> {
    if let Some(installed) = CryptoProvider::get_default() {
        return Arc::clone(installed);
    }
    #[expect(
        deprecated,
        reason = "post-quantum key exchange would need a second crypto library"
    )]
    let ring = ring::default_provider();
    // This fails only if another thread has just installed one.
    let _ = ring.install_default();
    provider()
}

/// Starts a client's config, with [`provider`] and TLS 1.2 and 1.3.
///
/// # Panics
/// If the program has installed a provider that supports neither version.
pub fn client_builder() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .expect("the crypto provider should support TLS 1.2 or 1.3")
}
