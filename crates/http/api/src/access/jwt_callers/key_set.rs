//! The public keys of an issuer: a JSON Web Key Set (RFC 7517).

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::{Algorithm, DecodingKey, crypto};
use serde_json::Value;

use super::jwt::Jwt;

/// Keys of a set that are used. A token without a key ID is verified with each of them.
const KEYS_MAX: usize = 256;
/// Size of an RSA modulus that `ring` supports: 2,048 to 8,192 bits.
const RSA_BYTES: std::ops::RangeInclusive<usize> = 256..=1_024;
/// First byte of an uncompressed point on an elliptic curve (SEC 1 §2.3.3).
const UNCOMPRESSED_POINT: u8 = 4;

/// What [`KeySet::parse`] accepts, for messages.
pub(crate) const SUPPORTED_KEYS: &str =
    "public keys for signatures with RSA of at least 2048 bits, P-256, P-384 or Ed25519";

/// The keys of a set that can verify tokens.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct KeySet(Vec<PublicKey>);

/// A key that can verify tokens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PublicKey {
    id: Option<String>,
    material: Material,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Material {
    Rsa { modulus: Vec<u8>, exponent: Vec<u8> },
    P256(Vec<u8>),
    P384(Vec<u8>),
    Ed25519(Vec<u8>),
}

impl KeySet {
    /// Reads a set, and skips keys of other types and for other purposes (RFC 7517 §5). `None` if it is no set.
    pub(crate) fn parse(set: &Value) -> Option<KeySet> {
        let keys = set["keys"].as_array()?.iter().filter_map(PublicKey::parse);
        Some(KeySet(keys.take(KEYS_MAX).collect()))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn contains(&self, key: &PublicKey) -> bool {
        self.0.contains(key)
    }

    /// Whether the set has the key that the token names.
    pub(super) fn has_key_of(&self, token: &Jwt<'_>) -> bool {
        token.key_id.is_some() && self.0.iter().any(|key| key.id == token.key_id)
    }

    /// Finds the key that has signed the token.
    pub(super) fn signer_of(&self, token: &Jwt<'_>) -> Option<&PublicKey> {
        let may_be =
            |key: &PublicKey| token.key_id.is_none() || key.id.is_none() || key.id == token.key_id;
        (self.0.iter()).find(|key| may_be(key) && key.has_signed(token))
    }
}

impl PublicKey {
    fn parse(key: &Value) -> Option<PublicKey> {
        let operations = key["key_ops"].as_array();
        let is_for_signatures = key["use"].as_str().is_none_or(|usage| usage == "sig")
            && operations.is_none_or(|all| all.iter().any(|it| it == "verify" || it == "sign"));
        if !is_for_signatures {
            return None;
        }
        // Some issuers pad the text, and begin numbers with a zero byte.
        let bytes = |name: &str| {
            let text = key[name].as_str()?.trim_end_matches('=');
            URL_SAFE_NO_PAD.decode(text).ok()
        };
        let number = |name: &str| {
            let digits = bytes(name)?.into_iter().skip_while(|byte| *byte == 0);
            Some(digits.collect::<Vec<u8>>()).filter(|digits| !digits.is_empty())
        };
        let sized = |name: &str, size: usize| bytes(name).filter(|bytes| bytes.len() == size);
        let point = |size: usize| {
            Some(
                [
                    vec![UNCOMPRESSED_POINT],
                    sized("x", size)?,
                    sized("y", size)?,
                ]
                .concat(),
            )
        };
        let material = match (key["kty"].as_str()?, key["crv"].as_str()) {
            ("RSA", _) => Material::Rsa {
                modulus: number("n").filter(|modulus| RSA_BYTES.contains(&modulus.len()))?,
                exponent: number("e")?,
            },
            ("EC", Some("P-256")) => Material::P256(point(32)?),
            ("EC", Some("P-384")) => Material::P384(point(48)?),
            ("OKP", Some("Ed25519")) => Material::Ed25519(sized("x", 32)?),
            _ => return None,
        };
        let id = key["kid"].as_str().map(str::to_owned);
        Some(PublicKey { id, material })
    }

    fn has_signed(&self, token: &Jwt<'_>) -> bool {
        use Algorithm::{ES256, ES384, EdDSA, PS256, PS384, PS512, RS256, RS384, RS512};
        let key = match (&self.material, token.algorithm) {
            (
                Material::Rsa { modulus, exponent },
                RS256 | RS384 | RS512 | PS256 | PS384 | PS512,
            ) => DecodingKey::from_rsa_raw_components(modulus, exponent),
            // Despite their names, these functions take the bare key.
            (Material::P256(point), ES256) | (Material::P384(point), ES384) => {
                DecodingKey::from_ec_der(point)
            }
            (Material::Ed25519(key), EdDSA) => DecodingKey::from_ed_der(key),
            _ => return false,
        };
        let signed = token.signed.as_bytes();
        crypto::verify(token.signature, signed, &key, token.algorithm).unwrap_or(false)
    }
}
