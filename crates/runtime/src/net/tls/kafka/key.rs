//! Loads the node's own certificate and key for the Kafka listener. Only brokers verify that
//! certificate, so it may be of any version.

use std::sync::Arc;

use dmq_api::certificates::{PairError, describe};
use p521::ecdsa::signature::Signer as _;
use p521::ecdsa::{DerSignature, SigningKey as P521SigningKey};
use p521::pkcs8::PrivateKeyInfoRef;
use p521::pkcs8::der::{Decode as _, Encode as _};
use p521::pkcs8::spki::SubjectPublicKeyInfoRef;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, SubjectPublicKeyInfoDer, alg_id};
use rustls::sign::{CertifiedKey, Signer, SigningKey, public_key_to_spki};
use rustls::{Error, SignatureAlgorithm, SignatureScheme};
use sec1::EcPrivateKey;

use super::algorithms::supports;
use super::leaf::Leaf;

/// Pairs a chain with its private key.
///
/// # Errors
/// Fails if the key is unsupported, or is not the key of the first certificate.
pub fn certified_key(
    chain: &[CertificateDer<'static>],
    key: &PrivateKeyDer<'_>,
) -> Result<CertifiedKey, PairError> {
    let mut error = PairError::UnsupportedKey;
    for (at, certificate) in chain.iter().enumerate() {
        let public = match Leaf::parse(certificate) {
            Ok(leaf) => leaf.key,
            Err(error) if at == 0 => return Err(PairError::Certificate(describe(&error))),
            Err(_) => continue,
        };
        match load(key, &public) {
            Some(key) if key.public_key().as_ref() != Some(&public) => {
                error = PairError::KeyMismatch;
            }
            Some(key) if at == 0 => return Ok(CertifiedKey::new(chain.to_vec(), key)),
            Some(_) => return Err(PairError::wrong_order(at)),
            // `ring` rejects an EC key that was completed with another key's public half.
            None if at == 0 && with_public_key(key, &public).is_some() && supports(&public) => {
                error = PairError::KeyMismatch;
            }
            None => {}
        }
    }
    Err(error)
}

fn load(
    key: &PrivateKeyDer<'_>,
    public: &SubjectPublicKeyInfoDer<'_>,
) -> Option<Arc<dyn SigningKey>> {
    let supported = any_supported_type(key).ok();
    let supported = supported.or_else(|| any_supported_type(&with_public_key(key, public)?).ok());
    supported.or_else(|| {
        let key = p521::SecretKey::from_der(key.secret_der()).ok()?;
        Some(Arc::new(P521Key(key.into())))
    })
}

/// Java stores an EC key without its public half, which `ring` requires and checks.
fn with_public_key(
    key: &PrivateKeyDer<'_>,
    public: &SubjectPublicKeyInfoDer<'_>,
) -> Option<PrivateKeyDer<'static>> {
    let wrapped = PrivateKeyInfoRef::from_der(key.secret_der());
    let key = wrapped.map_or(key.secret_der(), |wrapped| wrapped.private_key.as_bytes());
    let public = SubjectPublicKeyInfoRef::from_der(public).ok()?;
    let complete = EcPrivateKey {
        public_key: public.subject_public_key.as_bytes(),
        ..EcPrivateKey::from_der(key).ok()?
    };
    Some(PrivateKeyDer::Sec1(complete.to_der().ok()?.into()))
}

/// Its `Debug` output omits the key.
#[derive(Clone, Debug)]
struct P521Key(P521SigningKey);

impl SigningKey for P521Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        if offered.contains(&self.scheme()) {
            Some(Box::new(self.clone()))
        } else {
            None
        }
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        let point = self.0.verifying_key().to_sec1_point(false);
        Some(public_key_to_spki(&alg_id::ECDSA_P521, point.as_bytes()))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for P521Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let signature: Result<DerSignature, _> = self.0.try_sign(message);
        let signature = signature.map_err(|_| Error::General("P-521 signing failed".into()))?;
        Ok(signature.as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ECDSA_NISTP521_SHA512
    }
}
