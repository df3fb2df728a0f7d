use std::fmt;

use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

/// A secret that permits every request.
///
/// Only its hash is stored, so that the token can never be printed, and a comparison takes the same
/// time whatever a client presents.
#[derive(Clone)]
pub struct Token {
    digest: [u8; 32],
}

impl Token {
    /// Creates a token; `None` if `secret` is empty.
    pub fn new(secret: &str) -> Option<Token> {
        (!secret.is_empty()).then(|| Token {
            digest: Sha256::digest(secret.as_bytes()).into(),
        })
    }

    pub(crate) fn matches(&self, presented: &[u8]) -> bool {
        let presented: [u8; 32] = Sha256::digest(presented).into();
        self.digest.ct_eq(&presented).into()
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(…)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_secret_is_no_token_and_debug_hides_tokens() {
        assert!(Token::new("").is_none());
        assert!(!format!("{:?}", Token::new("secret").unwrap()).contains("secret"));
    }
}
