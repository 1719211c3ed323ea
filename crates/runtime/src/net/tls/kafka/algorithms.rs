//! The signature algorithms of the Kafka listener: those of `ring`, and P-521 from the `p521`
//! crate.

use std::sync::LazyLock;

use dmq_api::crypto;
use p521::ecdsa::signature::hazmat::PrehashVerifier as _;
use p521::ecdsa::{Signature, VerifyingKey};
use rustls::SignatureScheme;
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer,
    alg_id,
};
use sha2::{Digest, Sha256, Sha384, Sha512};
use x509_cert::der::Decode as _;
use x509_cert::der::asn1::{SequenceOf, UintRef};
use x509_cert::spki::SubjectPublicKeyInfoRef;

use super::leaf::content;

type Algorithm = &'static dyn SignatureVerificationAlgorithm;

/// The sizes of an RSA modulus that `ring` verifies.
const RSA_BYTES: std::ops::RangeInclusive<usize> = 256..=1024;

static P521_SHA256: P521 = P521(alg_id::ECDSA_SHA256, hash::<Sha256>);
static P521_SHA384: P521 = P521(alg_id::ECDSA_SHA384, hash::<Sha384>);
static P521_SHA512: P521 = P521(alg_id::ECDSA_SHA512, hash::<Sha512>);

pub(super) static ALGORITHMS: LazyLock<WebPkiSupportedAlgorithms> = LazyLock::new(|| {
    let base = crypto::provider().signature_verification_algorithms;
    let with = |known: &[Algorithm], added: &[Algorithm]| -> &'static [Algorithm] {
        [known, added].concat().leak()
    };
    // In TLS 1.2, a scheme names the hash but not the curve. TLS 1.3 uses the first entry only.
    let schemes = base.mapping.iter().map(|&(scheme, known)| match scheme {
        SignatureScheme::ECDSA_NISTP256_SHA256 => (scheme, with(known, &[&P521_SHA256])),
        SignatureScheme::ECDSA_NISTP384_SHA384 => (scheme, with(known, &[&P521_SHA384])),
        _ => (scheme, known),
    });
    // Last, so that a TLS 1.2 client with a smaller curve does not choose SHA-512.
    let p521 = (
        SignatureScheme::ECDSA_NISTP521_SHA512,
        with(&[], &[&P521_SHA512]),
    );
    WebPkiSupportedAlgorithms {
        all: with(base.all, &[&P521_SHA256, &P521_SHA384, &P521_SHA512]),
        mapping: schemes.chain([p521]).collect::<Vec<_>>().leak(),
    }
});

/// Verifies a signature with the first of `candidates` that is meant for the key. Returns `None` if
/// there is none.
pub(super) fn verify(
    candidates: impl IntoIterator<Item = Algorithm>,
    key: &SubjectPublicKeyInfoDer<'_>,
    message: &[u8],
    signature: &[u8],
) -> Option<bool> {
    let key = webpki::RawPublicKeyEntity::try_from(key).ok()?;
    candidates.into_iter().find_map(|algorithm| {
        match key.verify_signature(algorithm, message, signature) {
            Err(webpki::Error::UnsupportedSignatureAlgorithmForPublicKeyContext(_)) => None,
            result => Some(result.is_ok()),
        }
    })
}

/// Whether a client with this key can complete a handshake.
pub(super) fn supports(key: &SubjectPublicKeyInfoDer<'_>) -> bool {
    let Ok(key) = SubjectPublicKeyInfoRef::from_der(key) else {
        return false;
    };
    let kind = content(&key.algorithm).unwrap_or_default();
    if kind == alg_id::RSA_ENCRYPTION.as_ref() {
        let numbers = SequenceOf::<UintRef<'_>, 2>::from_der(key.subject_public_key.raw_bytes());
        let modulus = numbers.ok().and_then(|numbers| numbers.get(0).copied());
        return modulus.is_some_and(|modulus| RSA_BYTES.contains(&modulus.as_bytes().len()));
    }
    let mut all = ALGORITHMS.all.iter();
    all.any(|algorithm| algorithm.public_key_alg_id().as_ref() == kind)
}

/// ECDSA on P-521 with one hash function.
#[derive(Debug)]
struct P521(AlgorithmIdentifier, fn(&[u8]) -> Vec<u8>);

fn hash<D: Digest>(message: &[u8]) -> Vec<u8> {
    D::digest(message).to_vec()
}

impl SignatureVerificationAlgorithm for P521 {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let key = VerifyingKey::from_sec1_bytes(public_key).map_err(|_| InvalidSignature)?;
        let signature = Signature::from_der(signature).map_err(|_| InvalidSignature)?;
        key.verify_prehash(&self.1(message), &signature)
            .map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::ECDSA_P521
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.0
    }
}
