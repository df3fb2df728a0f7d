//! `/v1/issuers`: systems whose JSON Web Tokens give access.

use std::time::Duration;

use axum::extract::{Path, Request};
use axum::response::Response;
use serde_json::{Value, json};
use tidings_access::{ISSUER_PREFIX, ISSUERS_MAX, Issuer};
use tidings_api_types::ErrorCode;
use tidings_delivery::OutgoingProxy;
use tokio::time::timeout;
use tracing::info;

use crate::access::jwt_callers::{KeySet, KeysError, SUPPORTED_KEYS, read_keys};
use crate::app::ServerApp;
use crate::error::ApiError;
use crate::handling::freshness::read_latest_state;
use crate::handling::propose::change_record;
use crate::handling::request_body::read_body;
use crate::protocol::response::json_response;
use crate::resources::policies::{check_policies, warn_if_unguarded};

const NAME_BYTES_MAX: usize = 64;
/// How long a request to store an issuer waits for its keys.
const KEYS_WAIT_MAX: Duration = Duration::from_secs(2);

/// `GET /v1/issuers`.
pub(crate) async fn list(app: ServerApp) -> Result<Response, ApiError> {
    let view = read_latest_state(&app).await?;
    let issuers = view.records(ISSUER_PREFIX).filter_map(|(name, _)| {
        let name = &name[ISSUER_PREFIX.len()..];
        Some(describe(name, &Issuer::find(&view, name)?))
    });
    Ok(json_response(
        &json!({ "Issuers": issuers.collect::<Value>() }),
    ))
}

/// `GET /v1/issuers/{name}`.
pub(crate) async fn get(app: ServerApp, Path(name): Path<String>) -> Result<Response, ApiError> {
    let view = read_latest_state(&app).await?;
    let issuer = Issuer::find(&view, &name).ok_or_else(|| no_issuer(&name))?;
    Ok(json_response(&describe(&name, &issuer)))
}

/// `PUT /v1/issuers/{name}`.
pub(crate) async fn put(
    app: ServerApp,
    Path(name): Path<String>,
    request: Request,
) -> Result<Response, ApiError> {
    let invalid = |message: String| ApiError::new(ErrorCode::IssuerInvalid, message);
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if !(1..=NAME_BYTES_MAX).contains(&name.len()) || !name.bytes().all(is_allowed) {
        return Err(invalid(format!(
            "invalid issuer name: use 1 to {NAME_BYTES_MAX} characters of a-z, A-Z, 0-9, '-', '_' and '.'"
        )));
    }
    let body = read_body(&app, request.into_body(), app.config.publish.body_bytes).await?;
    let issuer: Issuer =
        serde_json::from_slice(&body).map_err(|error| invalid(error.to_string()))?;
    issuer.check().map_err(|error| invalid(error.to_string()))?;
    let view = read_latest_state(&app).await?;
    for grant in &issuer.grants {
        check_policies(&view, &grant.policies)?;
    }
    let is_new = Issuer::find(&view, &name).is_none();
    if is_new && view.record_kind(ISSUER_PREFIX).count >= ISSUERS_MAX {
        return Err(invalid(format!(
            "there are {ISSUERS_MAX} issuers, which is the maximum: delete one first"
        )));
    }
    let warning = check_keys(&issuer, app.config.delivery.networks.proxy())
        .await
        .map_err(invalid)?;
    let record =
        serde_json::to_vec(&issuer).map_err(|error| ApiError::internal(error.to_string()))?;
    let record_name = format!("{ISSUER_PREFIX}{name}");
    change_record(&app, &record_name, Some(&record), ErrorCode::IssuerInvalid).await?;
    info!(issuer = name, "added or changed an issuer of tokens");
    let mut description = describe(&name, &issuer);
    warn_if_unguarded(&app, &mut description);
    if let Some(reason) = warning {
        description["Warning"] = format!(
            "cannot read the issuer's public keys now ({reason}): its tokens get 503 until that succeeds"
        )
        .into();
    }
    Ok(json_response(&description))
}

/// Checks that the issuer has keys that can verify tokens. Returns the reason if they are unavailable for now, which
/// does not make the issuer invalid: it may start later than tidings.
async fn check_keys(
    issuer: &Issuer,
    proxy: Option<&OutgoingProxy>,
) -> Result<Option<String>, String> {
    if let Some(set) = &issuer.jwks {
        // The private part of RSA and elliptic keys, and a symmetric key (RFC 7518 §6).
        let is_secret = |key: &Value| key.get("d").is_some() || key.get("k").is_some();
        if set["keys"].as_array().into_iter().flatten().any(is_secret) {
            return Err(String::from(
                "Jwks contains a private or symmetric key: store public keys only",
            ));
        }
        return match KeySet::parse(set).is_some_and(|keys| !keys.is_empty()) {
            true => Ok(None),
            false => Err(format!(
                "Jwks has no usable key: use {{\"keys\":[…]}} with {SUPPORTED_KEYS}"
            )),
        };
    }
    match timeout(KEYS_WAIT_MAX, read_keys(issuer, proxy)).await {
        Ok(Ok(keys)) => Ok((keys.is_empty()).then(|| format!("JwksUrl has no {SUPPORTED_KEYS}"))),
        Ok(Err(KeysError::Invalid(reason))) => Err(reason),
        Ok(Err(KeysError::Unavailable(reason))) => Ok(Some(reason)),
        Err(_) => Ok(Some(format!(
            "no response within {} s",
            KEYS_WAIT_MAX.as_secs()
        ))),
    }
}

/// `DELETE /v1/issuers/{name}`.
pub(crate) async fn delete(app: ServerApp, Path(name): Path<String>) -> Result<Response, ApiError> {
    let record = format!("{ISSUER_PREFIX}{name}");
    if !change_record(&app, &record, None, ErrorCode::IssuerInvalid).await? {
        return Err(no_issuer(&name));
    }
    info!(issuer = name, "deleted an issuer of tokens");
    Ok(json_response(&json!({ "Done": true })))
}

fn no_issuer(name: &str) -> ApiError {
    ApiError::new(
        ErrorCode::NoIssuer,
        format!("there is no issuer {name:?}: tidings issuer list shows all"),
    )
}

fn describe(name: &str, issuer: &Issuer) -> Value {
    let mut description = json!(issuer);
    description["Name"] = name.into();
    if let Some(Ok(mut url)) = issuer.jwks_url.as_deref().map(reqwest::Url::parse)
        && url.password().is_some()
        && url.set_password(Some("***")).is_ok()
    {
        description["JwksUrl"] = url.as_str().into();
    }
    description
}
