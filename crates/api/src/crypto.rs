//! Selects the cryptography for the TLS configs that we build. kube and sqlx build their own.

use std::sync::{Arc, LazyLock};

use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::{self, kx_group};
use rustls::{ClientConfig, ConfigBuilder, WantsVerifier};

#[expect(
    deprecated,
    reason = "post-quantum key exchange would need a second crypto library"
)]
static RING: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| {
    Arc::new(CryptoProvider {
        // rustls would prefer P-384, which takes ten times as long as X25519.
        kx_groups: vec![kx_group::X25519, kx_group::SECP256R1, kx_group::SECP384R1],
        ..ring::default_provider()
    })
});

/// Returns the provider that the program has installed as its default, or else one that uses ring.
pub fn provider() -> Arc<CryptoProvider> {
    Arc::clone(CryptoProvider::get_default().unwrap_or_else(|| &RING))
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

#[cfg(test)]
mod tests {
    use rustls::NamedGroup;

    use super::*;

    #[test]
    fn clients_prefer_x25519_and_install_no_default() {
        let groups = client_builder().crypto_provider().kx_groups.clone();
        assert_eq!(groups[0].name(), NamedGroup::X25519);
        assert!(CryptoProvider::get_default().is_none());
    }
}
