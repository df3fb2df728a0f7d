//! The parts of a response that are logged.

use http::{HeaderMap, HeaderValue};
use tidings_api_types::webhooks::ReceiverResponse;

/// Longest logged start of a body, and longest logged target of a redirect, in bytes.
const EXCERPT_BYTES_MAX: usize = 500;
/// Length of the shortest header value that is removed from excerpts. Shorter ones, such as `1`, are parts of other
/// texts, and protect nothing.
const SECRET_BYTES_MIN: usize = 4;
/// Replaces a secret in an excerpt.
const REPLACEMENT: &[u8] = b"(secret)";

/// The secrets of a request. Some receivers repeat the request in their response, but the log must not contain secrets.
pub(super) struct RequestSecrets(Vec<Vec<u8>>);

impl RequestSecrets {
    /// All sensitive headers of a request, also without a scheme such as `Bearer`.
    pub fn new(headers: &HeaderMap) -> RequestSecrets {
        let sensitive = headers.values().filter(|value| value.is_sensitive());
        let mut secrets = Vec::new();
        for value in sensitive.map(HeaderValue::as_bytes) {
            let credentials = value.splitn(2, |&byte| byte == b' ').nth(1);
            for secret in [Some(value), credentials].into_iter().flatten() {
                secrets.push(secret.to_vec());
                if secret.contains(&b'/') {
                    // Some libraries write / as \/ in JSON.
                    let escaped = secret.split(|&byte| byte == b'/').collect::<Vec<_>>();
                    secrets.push(escaped.join(&b"\\/"[..]));
                }
            }
        }
        secrets.retain(|secret| secret.len() >= SECRET_BYTES_MIN);
        RequestSecrets(secrets)
    }

    /// How many bytes of a body an excerpt needs: a secret at its end must be complete to be found.
    pub fn body_bytes(&self) -> usize {
        let longest = self.0.iter().map(Vec::len).max();
        EXCERPT_BYTES_MAX + longest.unwrap_or(0)
    }

    /// The logged parts of a response. `location` is the target of a redirect.
    pub fn excerpt(&self, location: Option<&HeaderValue>, body: &[u8]) -> ReceiverResponse {
        ReceiverResponse {
            body: self.without_secrets(body),
            location: location.map(|location| self.without_secrets(location.as_bytes())),
        }
    }

    fn without_secrets(&self, text: &[u8]) -> String {
        let mut excerpt = Vec::new();
        let mut at = 0;
        while at < text.len().min(EXCERPT_BYTES_MAX) {
            let rest = &text[at..];
            let found = self.0.iter().filter(|secret| rest.starts_with(secret));
            match found.map(Vec::len).max() {
                Some(length) => {
                    excerpt.extend_from_slice(REPLACEMENT);
                    at += length;
                }
                None => {
                    excerpt.push(text[at]);
                    at += 1;
                }
            }
        }
        // The limit may have cut a character.
        let cut = match text.len() > EXCERPT_BYTES_MAX {
            true => {
                excerpt.len()
                    - excerpt
                        .utf8_chunks()
                        .last()
                        .map_or(0, |it| it.invalid().len())
            }
            false => excerpt.len(),
        };
        String::from_utf8_lossy(&excerpt[..cut]).into_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn secrets(values: &[&str]) -> RequestSecrets {
        let mut headers = HeaderMap::new();
        for value in values {
            let mut value = HeaderValue::from_str(value).unwrap();
            value.set_sensitive(true);
            headers.append("x", value);
        }
        headers.append("y", HeaderValue::from_static("public"));
        RequestSecrets::new(&headers)
    }

    #[test]
    fn repeated_secrets_of_the_request_are_removed() {
        let secrets = secrets(&["Bearer ab/cd==", "1"]);
        let body = br#"{"authorization":"Bearer ab/cd==","token":"ab\/cd==","x":"1","y":"public"}"#;
        assert_eq!(
            secrets.excerpt(None, body).body,
            r#"{"authorization":"(secret)","token":"(secret)","x":"1","y":"public"}"#
        );
        // Also one that crosses the end of the excerpt.
        let mut body = vec![b'x'; EXCERPT_BYTES_MAX - 2];
        body.extend_from_slice(b"ab/cd==");
        let read = &body[..body.len().min(secrets.body_bytes())];
        let excerpt = secrets.excerpt(None, read).body;
        assert!(excerpt.ends_with("xx(secret)"), "{excerpt}");
        let location = HeaderValue::from_static("/a?t=ab/cd==");
        let location = secrets.excerpt(Some(&location), b"").location;
        assert_eq!(location.as_deref(), Some("/a?t=(secret)"));
    }

    #[test]
    fn excerpt_of_any_bytes_is_a_short_text() {
        let secrets = secrets(&[]);
        let excerpt = |body: &[u8]| secrets.excerpt(None, body).body;
        assert_eq!(excerpt(b""), "");
        assert_eq!(excerpt(b"\xff\x00a"), "\u{fffd}\u{0}a");
        let long = "é".repeat(1_000);
        assert_eq!(excerpt(long.as_bytes()), "é".repeat(EXCERPT_BYTES_MAX / 2));
        assert_eq!(
            excerpt(format!("x{long}").as_bytes()),
            format!("x{}", "é".repeat(EXCERPT_BYTES_MAX / 2 - 1))
        );
    }
}
