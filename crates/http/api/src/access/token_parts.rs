//! The compact form of a JSON Web Token (RFC 7515 §7.1), which applications and issuers both use.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::de::DeserializeOwned;

/// Splits a token into its signed part, its encoded signature, its header and its claims. Verifies nothing.
pub(super) fn split<H: DeserializeOwned, C: DeserializeOwned>(
    text: &[u8],
) -> Option<(&str, &str, H, C)> {
    let (signed, signature) = std::str::from_utf8(text).ok()?.rsplit_once('.')?;
    let (header, claims) = signed.split_once('.')?;
    Some((signed, signature, decode(header)?, decode(claims)?))
}

fn decode<T: DeserializeOwned>(part: &str) -> Option<T> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(part).ok()?).ok()
}
