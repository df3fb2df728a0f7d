//! The token with which an application authenticates each request.
//!
//! It is a JSON Web Token, signed with HMAC-SHA-256 and the application's secret. `iss` names the application,
//! `iat` and `exp` limit the time, and `qsh` is a hash of the request, so that a stolen token cannot be used for
//! another request.
// gluster/restapi: Design.md, "Authentication"

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use data_encoding::HEXLOWER;
use http::request::Parts;
use ring::hmac;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::access::token_parts::split;

/// Allowed difference between the clocks of an application and a server, in seconds.
const CLOCK_SKEW_S: f64 = 60.0;
/// Maximum lifetime of a token, in seconds. The example in Gluster's design has five minutes.
const LIFETIME_S_MAX: f64 = 3_600.0;
const TOKEN_BYTES_MAX: usize = 4_096;

/// A parsed token. Its signature is not verified yet.
#[derive(Debug)]
pub(crate) struct AppToken<'a> {
    signed: &'a str,
    signature: Vec<u8>,
    claims: Claims,
}

#[derive(Debug, Deserialize)]
struct Header {
    alg: String,
}

/// Times are in seconds since 1970 and may have a fraction.
#[derive(Debug, Deserialize)]
struct Claims {
    iss: String,
    iat: f64,
    exp: f64,
    qsh: String,
}

/// Why a token with a valid signature does not permit a request. Servers send this to relays as JSON, so the
/// variant names must not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum AppRejection {
    /// The token has expired.
    Expired,
    /// The token is not valid yet.
    NotYet,
    /// The token's lifetime is too long.
    TooLong,
    /// The token is for another request.
    OtherRequest,
    /// The application's role does not permit the action.
    Role,
}

// === impl AppRejection ===

impl AppRejection {
    /// What is wrong, and how to correct it.
    pub(crate) fn message(self) -> &'static str {
        match self {
            AppRejection::Expired => "the token has expired: create a new one for each request",
            AppRejection::NotYet => "the token is not valid yet: synchronize the clocks",
            AppRejection::TooLong => {
                "the token is valid for more than an hour: set exp to an earlier time"
            }
            AppRejection::OtherRequest => {
                "the token is for another request: qsh is the hexadecimal SHA-256 of the method, the path, the query with sorted parameters, and the body, joined by newlines; leave out an empty query or body"
            }
            AppRejection::Role => {
                "this application's role does not permit the request: change it with tidings app add"
            }
        }
    }
}

// === impl AppToken ===

impl<'a> AppToken<'a> {
    /// Parses a token; `None` if the text is not one.
    pub(crate) fn parse(text: &'a [u8]) -> Option<AppToken<'a>> {
        if text.len() > TOKEN_BYTES_MAX {
            return None;
        }
        let (signed, signature, header, claims) = split::<Header, _>(text)?;
        // The token must not choose the algorithm that verifies it.
        if header.alg != "HS256" {
            return None;
        }
        Some(AppToken {
            signed,
            signature: URL_SAFE_NO_PAD.decode(signature).ok()?,
            claims,
        })
    }

    /// The application that the token names. Unverified until [`is_signed_with`](AppToken::is_signed_with).
    pub(crate) fn application(&self) -> &str {
        &self.claims.iss
    }

    /// Verifies the signature with the application's secret.
    pub(crate) fn is_signed_with(&self, secret: &str) -> bool {
        let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
        hmac::verify(&key, self.signed.as_bytes(), &self.signature).is_ok()
    }

    /// Verifies that the token is valid at `now`, in seconds since 1970.
    pub(crate) fn verify_time(&self, now: f64) -> Result<(), AppRejection> {
        let Claims { iat, exp, .. } = self.claims;
        if exp + CLOCK_SKEW_S <= now {
            return Err(AppRejection::Expired);
        }
        if iat - CLOCK_SKEW_S > now {
            return Err(AppRejection::NotYet);
        }
        if exp - iat > LIFETIME_S_MAX {
            return Err(AppRejection::TooLong);
        }
        Ok(())
    }

    /// Verifies that the token is for this request.
    pub(crate) fn verify_request(&self, parts: &Parts, body: &[u8]) -> Result<(), AppRejection> {
        let hash = request_hash(parts, body);
        match self.claims.qsh.eq_ignore_ascii_case(&hash) {
            true => Ok(()),
            false => Err(AppRejection::OtherRequest),
        }
    }
}

/// SHA-256 of the request's method, path, sorted query and body, joined by newlines. An empty query or body is
/// left out.
fn request_hash(parts: &Parts, body: &[u8]) -> String {
    let mut hash = Sha256::new();
    hash.update(parts.method.as_str());
    hash.update("\n");
    hash.update(parts.uri.path());
    if let Some(query) = parts.uri.query().filter(|query| !query.is_empty()) {
        let mut pairs: Vec<&str> = query.split('&').collect();
        pairs.sort_unstable();
        hash.update("\n");
        hash.update(pairs.join("&"));
    }
    if !body.is_empty() {
        hash.update("\n");
        hash.update(body);
    }
    HEXLOWER.encode(&hash.finalize())
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: &str = "a secret of thirty-two bytes....";

    fn parts(method: &str, uri: &str) -> Parts {
        let request = http::Request::builder().method(method).uri(uri);
        request.body(()).unwrap().into_parts().0
    }

    fn token(header: &str, claims: &str) -> String {
        let encode = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
        let signed = format!(
            "{}.{}",
            encode(header.as_bytes()),
            encode(claims.as_bytes())
        );
        let key = hmac::Key::new(hmac::HMAC_SHA256, SECRET.as_bytes());
        let signature = hmac::sign(&key, signed.as_bytes());
        format!("{signed}.{}", encode(signature.as_ref()))
    }

    fn claims(iat: i64, exp: i64) -> String {
        let qsh = request_hash(&parts("GET", "/v1/volumes?status=1"), b"");
        format!(r#"{{"iss":"app","iat":{iat},"exp":{exp}.5,"qsh":"{qsh}"}}"#)
    }

    #[test]
    fn request_hash_matches_gluster_design() {
        let hash = |text: &str| {
            let digest = Sha256::digest(text.as_bytes());
            digest
                .iter()
                .map(|byte| format!("{byte:02x}"))
                .collect::<String>()
        };
        for (method, uri, body, text) in [
            ("GET", "/v1/volumes", "", "GET\n/v1/volumes"),
            ("GET", "/v1/volumes?", "", "GET\n/v1/volumes"),
            (
                "GET",
                "/v1/volumes?status=1",
                "",
                "GET\n/v1/volumes\nstatus=1",
            ),
            (
                "GET",
                "/v1/e?b=2&a=%20&a=1",
                "",
                "GET\n/v1/e\na=%20&a=1&b=2",
            ),
            (
                "POST",
                "/v1/start",
                r#"{"force": true}"#,
                "POST\n/v1/start\n{\"force\": true}",
            ),
        ] {
            assert_eq!(
                request_hash(&parts(method, uri), body.as_bytes()),
                hash(text)
            );
        }
    }

    #[test]
    fn token_is_valid_for_one_request_until_it_expires() {
        let text = token(r#"{"typ":"JWT","alg":"HS256"}"#, &claims(1_000, 1_300));
        let token = AppToken::parse(text.as_bytes()).unwrap();
        assert_eq!(token.application(), "app");
        assert!(token.is_signed_with(SECRET));
        assert!(!token.is_signed_with("another"));
        assert_eq!(token.verify_time(939.0), Err(AppRejection::NotYet));
        for now in [940.0, 1_000.0, 1_360.0] {
            assert_eq!(token.verify_time(now), Ok(()), "{now}");
        }
        assert_eq!(token.verify_time(1_361.0), Err(AppRejection::Expired));
        let asked =
            |method, uri, body: &str| token.verify_request(&parts(method, uri), body.as_bytes());
        assert_eq!(asked("GET", "/v1/volumes?status=1", ""), Ok(()));
        for (method, uri, body) in [
            ("POST", "/v1/volumes?status=1", ""),
            ("GET", "/v1/volumes?status=2", ""),
            ("GET", "/v1/volumes", ""),
            ("GET", "/v1/volumes?status=1", "{}"),
        ] {
            assert_eq!(asked(method, uri, body), Err(AppRejection::OtherRequest));
        }
    }

    #[test]
    fn unsigned_or_malformed_token_is_rejected() {
        let good = claims(1_000, 1_300);
        for text in [
            String::new(),
            "secret".to_owned(),
            "a.b.c".to_owned(),
            token(r#"{"alg":"none"}"#, &good),
            token(r#"{"alg":"HS512"}"#, &good),
            token(r#"{"alg":"HS256"}"#, r#"{"iss":"app","iat":1,"exp":2}"#),
            "x".repeat(TOKEN_BYTES_MAX + 1),
        ] {
            assert!(AppToken::parse(text.as_bytes()).is_none(), "{text}");
        }
        let long = token(r#"{"alg":"HS256"}"#, &claims(1_000, 5_000));
        let long = AppToken::parse(long.as_bytes()).unwrap();
        assert_eq!(long.verify_time(1_000.0), Err(AppRejection::TooLong));
    }
}
