//! Hides tokens in error messages, which repeat a token that was given instead of a file's name or an accessor ID.

/// Begins the secret of a token. The accessor ID follows, then `_` and the random part.
const TOKEN_PREFIX: &str = "tidings_";
const TOKEN_BYTES: usize = 75;
const RANDOM_BYTES: usize = 40;
/// Begins a JSON Web Token: `{"` and a letter in Base64.
const JWT_PREFIX: &str = "eyJ";

/// Replaces the secret part of each token in a text.
pub fn hide(text: &str) -> String {
    let ends_word = |it: char| !it.is_ascii_alphanumeric() && !"-_.".contains(it);
    let mut hidden = String::with_capacity(text.len());
    for piece in text.split_inclusive(ends_word) {
        let word = piece.trim_end_matches(ends_word).trim_end_matches('.');
        if word.starts_with(TOKEN_PREFIX) && word.len() == TOKEN_BYTES {
            hidden += &word[..TOKEN_BYTES - RANDOM_BYTES];
            hidden += "…";
        } else if word.starts_with(JWT_PREFIX) && word.matches('.').count() == 2 {
            hidden += "(a JSON Web Token)";
        } else {
            hidden += word;
        }
        hidden += &piece[word.len()..];
    }
    hidden
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_in_error_messages_are_hidden() {
        let public = "tidings_01KD7ZQ5T4W2N8RXG0V3M9HJEC_";
        let secret = format!("{public}{}", "0a".repeat(20));
        assert_eq!(
            hide(&format!(
                "cannot read \"{secret}\": é /a/eyJhbGc.eyJzdWI.c2ln-_w."
            )),
            format!("cannot read \"{public}…\": é /a/(a JSON Web Token).")
        );
        let plain = "tidings_http_requests_total in eyJ.toml… and 127.0.0.1\n";
        assert_eq!(hide(plain), plain);
    }
}
