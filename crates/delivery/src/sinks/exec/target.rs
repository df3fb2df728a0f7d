use std::path::PathBuf;

use percent_encoding::percent_decode_str;

use crate::webhook::{Webhook, WebhookError};

const ACKNOWLEDGE: &str = "acknowledge";
/// Names of the options.
pub(crate) const OPTIONS: &[&str] = &[ACKNOWLEDGE];

/// `exec:/path/to/program argument …`. Arguments are separated by spaces; `%20` is a space within one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Target {
    pub program: PathBuf,
    pub arguments: Vec<String>,
    /// Whether the command prints a line for each event that it has processed.
    pub acknowledges: bool,
}

impl Target {
    pub fn of(webhook: &Webhook) -> Result<Target, WebhookError> {
        let text = webhook.url.strip_prefix("exec:").unwrap_or_default();
        let decoded = |word| percent_decode_str(word).decode_utf8().map(String::from);
        let words: Result<Vec<String>, _> = text.split_ascii_whitespace().map(decoded).collect();
        let words = words.map_err(|_| WebhookError::options("the URL is not UTF-8"))?;
        let mut words = words.into_iter();
        let program = words.next().map(PathBuf::from).unwrap_or_default();
        if !program.is_absolute() {
            let sentence =
                "use the absolute path of the program, as in exec:/usr/local/bin/notify --quiet";
            return Err(WebhookError::options(sentence));
        }
        let acknowledges = webhook.choice(ACKNOWLEDGE, &[("read", false), ("lines", true)])?;
        Ok(Target {
            program,
            arguments: words.collect(),
            acknowledges: acknowledges.unwrap_or(false),
        })
    }
}
