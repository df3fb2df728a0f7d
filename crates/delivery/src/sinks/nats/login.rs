use async_nats::ConnectOptions;
use tidings_api_types::webhooks::Secret;

use crate::webhook::Webhook;

/// Name of the option with the user name. The webhook's secret is the password.
pub(super) const USER: &str = "user";

/// What tidings logs in with. The server's configuration decides which of these it checks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Login {
    token: Option<Secret>,
    user_and_password: Option<(String, Secret)>,
    /// The text of a `.creds` file.
    credentials: Option<Secret>,
}

impl Login {
    pub fn of(webhook: &Webhook) -> Result<Login, &'static str> {
        let user = webhook.options.get(USER).cloned();
        if user.is_some() != webhook.secret.is_some() {
            return Err("set both the option user and the secret, which is the user's password");
        }
        Ok(Login {
            token: webhook.bearer_token.clone(),
            user_and_password: user.zip(webhook.secret.clone()),
            credentials: webhook.credentials.clone(),
        })
    }

    /// # Errors
    /// The credentials are invalid. The error is a sentence.
    pub fn connect_options(&self) -> Result<ConnectOptions, &'static str> {
        let mut options = ConnectOptions::new();
        if let Some(token) = &self.token {
            options = options.token(token.reveal().to_owned());
        }
        if let Some((user, password)) = &self.user_and_password {
            options = options.user_and_password(user.clone(), password.reveal().to_owned());
        }
        let Some(credentials) = &self.credentials else {
            return Ok(options);
        };
        // The parser needs a line break after the last line. Its errors could contain a part of the key.
        let parsed = options.credentials(&format!("{}\n", credentials.reveal()));
        parsed.map_err(|_| {
            "the credentials are not those of a NATS user: give a .creds file with a JWT and a seed, as from nsc \
             generate creds"
        })
    }
}
