//! How a sender proves that it knows the secret of an inbox.

use serde::Deserialize;

/// One accepted scheme. Names of headers are in lower case.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(tag = "scheme", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Authentication {
    /// A header has the secret itself.
    Token {
        /// `None` for `Authorization: Bearer`.
        header: Option<String>,
    },
    /// HTTP Basic with any user name, and the secret as the password.
    Basic,
    /// A header has the HMAC-SHA256 of the body, whose key is the text of the secret.
    Hmac {
        /// The header with the signature.
        header: String,
        /// The text before the signature, such as `sha256=`.
        #[serde(default)]
        prefix: String,
        /// How the signature is written.
        #[serde(default)]
        encoding: Encoding,
        /// If a request has this header, the signed text is its value, `:` and the body.
        timestamp_header: Option<String>,
    },
    /// The signature of Standard Webhooks.
    StandardWebhooks,
}

/// How a signature is written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Encoding {
    /// Hexadecimal digits.
    #[default]
    Hex,
    /// Standard Base64.
    Base64,
}

impl Authentication {
    /// The header with the secret or the signature.
    pub(crate) fn credential_header(&self) -> &str {
        match self {
            Authentication::Token { header: None } | Authentication::Basic => "authorization",
            Authentication::Token {
                header: Some(header),
            }
            | Authentication::Hmac { header, .. } => header,
            Authentication::StandardWebhooks => "webhook-signature",
        }
    }

    /// The names of headers that a mapping has chosen.
    pub(crate) fn named_headers(&mut self) -> Vec<&mut String> {
        match self {
            Authentication::Token { header } => header.iter_mut().collect(),
            Authentication::Hmac {
                header,
                timestamp_header,
                ..
            } => std::iter::once(header).chain(timestamp_header).collect(),
            Authentication::Basic | Authentication::StandardWebhooks => Vec::new(),
        }
    }
}
