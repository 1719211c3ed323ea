//! Password-based encryption and MACs, from PKCS#12 (RFC 7292) and PKCS#5 (RFC 8018).

use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipherDecrypt, BlockModeDecrypt, KeyInit, KeyIvInit};
use der::asn1::AnyRef;
use der::{Tag, Tagged};
use pbkdf2::hmac::{EagerHash, Hmac, Mac};
use ring::aead::{self, Aad, LessSafeKey, Nonce, UnboundKey};
use rustls::pki_types::PrivateKeyDer;
use sha1::Sha1;
use sha2::{Sha224, Sha256, Sha384, Sha512, Sha512_224, Sha512_256};

use super::asn1::{ReadError, Result, fields, items, octets, sequence, typed};

const SHA1_3DES: &str = "1.2.840.113549.1.12.1.3";
const SHA1_RC2_40: &str = "1.2.840.113549.1.12.1.6";
pub(super) const PBES2: &str = "1.2.840.113549.1.5.13";
const PBKDF2: &str = "1.2.840.113549.1.5.12";
pub(super) const SCRYPT: &str = "1.3.6.1.4.1.11591.4.11";
pub(super) const AES_128_CBC: &str = "2.16.840.1.101.3.4.1.2";
const AES_192_CBC: &str = "2.16.840.1.101.3.4.1.22";
const AES_256_CBC: &str = "2.16.840.1.101.3.4.1.42";
const AES_128_GCM: &str = "2.16.840.1.101.3.4.1.6";
const AES_256_GCM: &str = "2.16.840.1.101.3.4.1.46";

/// The limit for one key derivation. `keytool` uses at most 100,000 by default.
pub(super) const ITERATIONS_MAX: u32 = 1_000_000;

pub(super) fn utf16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_be_bytes).collect()
}

/// Returns the first success. Otherwise it prefers an error that is not about the password.
pub(super) fn try_passwords<'a, T>(
    passwords: impl Iterator<Item = &'a str>,
    budget: u32,
    open: impl Fn(&mut Password<'_>) -> Result<T>,
) -> Result<T> {
    let mut reason = ReadError::WrongPassword;
    for text in passwords {
        let terminated = utf16(&format!("{text}\0"));
        // Writers disagree on whether an empty password has a terminator.
        for utf16 in [terminated]
            .into_iter()
            .chain(text.is_empty().then(Vec::new))
        {
            match open(&mut Password {
                text,
                utf16,
                budget,
            }) {
                Ok(opened) => return Ok(opened),
                Err(ReadError::WrongPassword) => {}
                Err(error) => reason = error,
            }
        }
    }
    Err(reason)
}

/// A password that is being tried on one file.
pub(super) struct Password<'a> {
    text: &'a str,
    utf16: Vec<u8>,
    /// The iterations that are left.
    budget: u32,
}

impl Password<'_> {
    pub(super) fn verify_mac(&mut self, mac_data: AnyRef<'_>, content: &[u8]) -> Result<()> {
        let (mac, salt, count) = match items(mac_data)?[..] {
            [mac, salt] => (mac, salt, 1),
            [mac, salt, count] => (mac, salt, self.spend(count)?),
            _ => return Err(ReadError::Malformed),
        };
        let [algorithm, mac] = fields(mac)?;
        let hash = Hash::named(algorithm)?;
        let key = self.derive(&hash, Purpose::Mac, octets(salt)?, count, hash.output_bytes);
        let is_valid = (hash.verify_hmac)(&key, content, octets(mac)?);
        is_valid.then_some(()).ok_or(ReadError::WrongPassword)
    }

    /// Decrypts a PKCS#8 `EncryptedPrivateKeyInfo`.
    pub(super) fn decrypt_key(&mut self, der: &[u8]) -> Result<PrivateKeyDer<'static>> {
        let [algorithm, data] = sequence(der)?[..] else {
            return Err(ReadError::Malformed);
        };
        let key = self.decrypt(algorithm, octets(data)?)?;
        Ok(PrivateKeyDer::Pkcs8(key.into()))
    }

    /// Decrypts a DER sequence.
    pub(super) fn decrypt(&mut self, algorithm: AnyRef<'_>, data: &[u8]) -> Result<Vec<u8>> {
        let (oid, parameters) = typed(algorithm)?;
        let plain = match oid.as_str() {
            SHA1_3DES => self.pkcs12_pbe(parameters, cbc::<des::TdesEde3>, 24, data)?,
            SHA1_RC2_40 => self.pkcs12_pbe(parameters, cbc::<rc2::Rc2>, 5, data)?,
            PBES2 => self.pbes2(parameters, data)?,
            _ => return Err(ReadError::Unsupported(oid)),
        };
        // One wrong password in 256 yields valid padding.
        sequence(&plain).map_err(|_| ReadError::WrongPassword)?;
        Ok(plain)
    }

    fn pkcs12_pbe(
        &mut self,
        parameters: AnyRef<'_>,
        cipher: Cipher,
        key_bytes: usize,
        data: &[u8],
    ) -> Result<Vec<u8>> {
        let [salt, count] = fields(parameters)?;
        let (hash, salt, count) = (Hash::of::<Sha1>(), octets(salt)?, self.spend(count)?);
        let key = self.derive(&hash, Purpose::Key, salt, count, key_bytes);
        cipher(&key, &self.derive(&hash, Purpose::Iv, salt, count, 8), data)
    }

    fn pbes2(&mut self, parameters: AnyRef<'_>, data: &[u8]) -> Result<Vec<u8>> {
        let [kdf, cipher] = fields(parameters)?;
        let ((kdf, parameters), (cipher, iv)) = (typed(kdf)?, typed(cipher)?);
        let (cipher, key_bytes): (Cipher, _) = match cipher.as_str() {
            AES_128_CBC => (cbc::<aes::Aes128Dec>, 16),
            AES_192_CBC => (cbc::<aes::Aes192Dec>, 24),
            AES_256_CBC => (cbc::<aes::Aes256Dec>, 32),
            // The `pkcs5` crate writes a bare nonce, and not the parameters of RFC 5084.
            AES_128_GCM if iv.tag() == Tag::OctetString => (aes_gcm, 16),
            AES_256_GCM if iv.tag() == Tag::OctetString => (aes_gcm, 32),
            _ => return Err(ReadError::Unsupported(cipher)),
        };
        let mut key = vec![0; key_bytes];
        match kdf.as_str() {
            PBKDF2 => self.pbkdf2(parameters, &mut key)?,
            SCRYPT => self.scrypt(parameters, &mut key)?,
            _ => return Err(ReadError::Unsupported(kdf)),
        }
        cipher(&key, octets(iv)?, data)
    }

    fn pbkdf2(&mut self, parameters: AnyRef<'_>, key: &mut [u8]) -> Result<()> {
        // The key length and the hash follow, and both are optional.
        let [salt, count] = fields(parameters)?;
        let hash = match items(parameters)?[..] {
            [.., last] if last.tag() == Tag::Sequence => Hash::named(last)?,
            _ => Hash::of::<Sha1>(),
        };
        (hash.pbkdf2)(self.text.as_bytes(), octets(salt)?, self.spend(count)?, key);
        Ok(())
    }

    fn scrypt(&mut self, parameters: AnyRef<'_>, key: &mut [u8]) -> Result<()> {
        let [salt, n, r, p] = fields(parameters)?;
        let [n, r, p]: [u32; 3] = [n.decode_as()?, r.decode_as()?, p.decode_as()?];
        // A block takes as long as three iterations, and 128 bytes, so this limits memory too.
        self.charge([n, r, p].into_iter().fold(3, u32::saturating_mul))?;
        // The salt is hashed four times for each of the `r * p` initial blocks. An iteration hashes
        // 128 bytes.
        let salt = octets(salt)?;
        let salt_cost = u32::try_from(salt.len() / 32).unwrap_or(u32::MAX);
        self.charge([r, p].into_iter().fold(salt_cost, u32::saturating_mul))?;
        let log_n = (1..32).find(|log_n| 1 << log_n == n);
        let cost = log_n.and_then(|log_n| scrypt::Params::new(log_n, r, p).ok());
        let cost = cost.ok_or(ReadError::Malformed)?;
        let derived = scrypt::scrypt(self.text.as_bytes(), salt, &cost, key);
        derived.map_err(|_| ReadError::Malformed)
    }

    /// Returns an iteration count, if it is within the limits.
    fn spend(&mut self, count: AnyRef<'_>) -> Result<u32> {
        let count = count.decode_as()?;
        self.charge(count)?;
        let is_allowed = count <= ITERATIONS_MAX;
        is_allowed.then_some(count).ok_or(ReadError::TooExpensive)
    }

    fn charge(&mut self, iterations: u32) -> Result<()> {
        let left = self.budget.checked_sub(iterations);
        self.budget = left.ok_or(ReadError::TooExpensive)?;
        Ok(())
    }

    /// The key derivation of RFC 7292, appendix B.2.
    fn derive(
        &self,
        hash: &Hash,
        purpose: Purpose,
        salt: &[u8],
        count: u32,
        bytes: usize,
    ) -> Vec<u8> {
        let fill_blocks = |part: &[u8]| -> Vec<u8> {
            let length = part.len().next_multiple_of(hash.block_bytes);
            part.iter().copied().cycle().take(length).collect()
        };
        let mut input = [&[purpose as u8], salt, &self.utf16]
            .map(fill_blocks)
            .concat();
        let mut output = Vec::new();
        while output.len() < bytes {
            let digest = (1..count).fold((hash.digest)(&input), |it, _| (hash.digest)(&it));
            let addend = fill_blocks(&digest);
            // Each block after the purpose is a big-endian number, and grows by `addend + 1`.
            for block in input.chunks_mut(hash.block_bytes).skip(1) {
                let mut carry = true;
                for (byte, added) in block.iter_mut().zip(&addend).rev() {
                    (*byte, carry) = byte.carrying_add(*added, carry);
                }
            }
            output.extend(digest);
        }
        output.truncate(bytes);
        output
    }
}

#[derive(Clone, Copy)]
enum Purpose {
    Key = 1,
    Iv = 2,
    Mac = 3,
}

type Cipher = fn(key: &[u8], iv: &[u8], data: &[u8]) -> Result<Vec<u8>>;

fn cbc<C: BlockCipherDecrypt + KeyInit>(key: &[u8], iv: &[u8], data: &[u8]) -> Result<Vec<u8>> {
    let cipher = cbc::Decryptor::<C>::new_from_slices(key, iv).map_err(|_| ReadError::Malformed)?;
    let plain = cipher.decrypt_padded_vec::<Pkcs7>(data);
    plain.map_err(|_| ReadError::WrongPassword)
}

fn aes_gcm(key: &[u8], nonce: &[u8], data: &[u8]) -> Result<Vec<u8>> {
    let algorithm = match key.len() {
        16 => &aead::AES_128_GCM,
        _ => &aead::AES_256_GCM,
    };
    let key = UnboundKey::new(algorithm, key).map_err(|_| ReadError::Malformed)?;
    let nonce = Nonce::try_assume_unique_for_key(nonce).map_err(|_| ReadError::Malformed)?;
    let mut buffer = data.to_vec();
    let plain = LessSafeKey::new(key).open_in_place(nonce, Aad::empty(), &mut buffer);
    Ok(plain.map_err(|_| ReadError::WrongPassword)?.to_vec())
}

/// A hash function that the file chooses. `ring` lacks two of those that `keytool` offers.
struct Hash {
    block_bytes: usize,
    output_bytes: usize,
    digest: fn(&[u8]) -> Vec<u8>,
    verify_hmac: fn(key: &[u8], data: &[u8], mac: &[u8]) -> bool,
    pbkdf2: fn(password: &[u8], salt: &[u8], count: u32, key: &mut [u8]),
}

impl Hash {
    /// A MAC names the hash itself, and PBKDF2 names its HMAC.
    fn named(algorithm: AnyRef<'_>) -> Result<Self> {
        let (oid, _) = typed(algorithm)?;
        Ok(match oid.as_str() {
            "1.3.14.3.2.26" | "1.2.840.113549.2.7" => Self::of::<Sha1>(),
            "2.16.840.1.101.3.4.2.4" | "1.2.840.113549.2.8" => Self::of::<Sha224>(),
            "2.16.840.1.101.3.4.2.1" | "1.2.840.113549.2.9" => Self::of::<Sha256>(),
            "2.16.840.1.101.3.4.2.2" | "1.2.840.113549.2.10" => Self::of::<Sha384>(),
            "2.16.840.1.101.3.4.2.3" | "1.2.840.113549.2.11" => Self::of::<Sha512>(),
            "2.16.840.1.101.3.4.2.5" | "1.2.840.113549.2.12" => Self::of::<Sha512_224>(),
            "2.16.840.1.101.3.4.2.6" | "1.2.840.113549.2.13" => Self::of::<Sha512_256>(),
            _ => return Err(ReadError::Unsupported(oid)),
        })
    }

    fn of<D: EagerHash>() -> Self {
        Self {
            block_bytes: D::block_size(),
            output_bytes: <D as sha1::Digest>::output_size(),
            digest: |data| D::digest(data).to_vec(),
            verify_hmac: |key, data, mac| {
                let hmac = Hmac::<D>::new_from_slice(key);
                hmac.is_ok_and(|it| it.chain_update(data).verify_slice(mac).is_ok())
            },
            pbkdf2: pbkdf2::pbkdf2_hmac::<D>,
        }
    }
}
