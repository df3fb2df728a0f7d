//! The form of a secret that signs requests, as specified by [Standard Webhooks](https://www.standardwebhooks.com).

use std::ops::RangeInclusive;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// Prefix of a secret, before its key in base64.
pub(crate) const SECRET_PREFIX: &str = "whsec_";
/// Valid length of a key. The specification requires 192 to 512 bits.
const KEY_BYTES: RangeInclusive<usize> = 24..=64;

/// Decodes the key of a secret.
///
/// # Errors
/// Receivers cannot use the secret. The error continues the sentence "the secret …".
pub(crate) fn decode_key(secret: &str) -> Result<Vec<u8>, &'static str> {
    let Some(encoded) = secret.strip_prefix(SECRET_PREFIX) else {
        return Err(match secret.starts_with("v1,") {
            true => "begins with v1, which belongs to signatures",
            false => "does not begin with whsec_",
        });
    };
    let key = STANDARD.decode(encoded);
    let key = key.map_err(|_| "has characters after whsec_ that are not base64")?;
    match KEY_BYTES.contains(&key.len()) {
        true => Ok(key),
        false => Err("has a key of the wrong length"),
    }
}
