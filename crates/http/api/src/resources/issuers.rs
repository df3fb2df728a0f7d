//! `/v1/issuers`: systems whose JSON Web Tokens give access.

use std::time::Duration;

use axum::extract::{Path, Request};
use serde_json::Value;
use tidings_access::{ISSUER_PREFIX, ISSUERS_MAX, Issuer, find_issuer};
use tidings_api_types::access::issuers::{IssuerInfo, IssuerList};
use tidings_api_types::{Done, ErrorCode};
use tidings_delivery::OutgoingProxy;
use tokio::time::timeout;
use tracing::info;

use crate::access::jwt_callers::{KeySet, KeysError, SUPPORTED_KEYS, read_keys};
use crate::app::ServerApp;
use crate::error::{ApiError, ApiResult};
use crate::handling::freshness::read_latest_state;
use crate::handling::propose::{delete_record, write_record};
use crate::handling::request_body::read_json;
use crate::protocol::response::json_response;
use crate::resources::policies::{check_name, check_policies, unguarded_warning};

/// How long a request to store an issuer waits for its keys.
const KEYS_WAIT_MAX: Duration = Duration::from_secs(2);

/// `GET /v1/issuers`.
pub(crate) async fn list(app: ServerApp) -> ApiResult {
    let view = read_latest_state(&app).await?;
    let issuers = view.records(ISSUER_PREFIX).filter_map(|(name, _)| {
        let name = &name[ISSUER_PREFIX.len()..];
        Some(describe(name, &find_issuer(&view, name)?))
    });
    Ok(json_response(&IssuerList {
        issuers: issuers.collect(),
    }))
}

/// `GET /v1/issuers/{name}`.
pub(crate) async fn get(app: ServerApp, Path(name): Path<String>) -> ApiResult {
    let view = read_latest_state(&app).await?;
    let issuer = find_issuer(&view, &name).ok_or_else(|| no_issuer(&name))?;
    Ok(json_response(&describe(&name, &issuer)))
}

/// `PUT /v1/issuers/{name}`.
pub(crate) async fn put(app: ServerApp, Path(name): Path<String>, request: Request) -> ApiResult {
    let invalid = |message: String| ApiError::new(ErrorCode::IssuerInvalid, message);
    check_name("issuer", &name, ErrorCode::IssuerInvalid)?;
    let issuer: Issuer = read_json(&app, request, ErrorCode::IssuerInvalid).await?;
    issuer.check().map_err(|error| invalid(error.to_string()))?;
    let view = read_latest_state(&app).await?;
    for grant in &issuer.grants {
        check_policies(&view, &grant.policies)?;
    }
    let is_new = find_issuer(&view, &name).is_none();
    if is_new && view.record_kind(ISSUER_PREFIX).count >= ISSUERS_MAX {
        return Err(invalid(format!(
            "there are {ISSUERS_MAX} issuers, which is the maximum: delete one first"
        )));
    }
    let warning = match check_keys(&issuer, app.config.delivery.networks.proxy()).await {
        Ok(()) => unguarded_warning(&app),
        Err(KeysError::Invalid(reason)) => return Err(invalid(reason)),
        Err(KeysError::Unavailable(reason)) => Some(format!(
            "cannot read the issuer's public keys now ({reason}): its tokens get 503 until that succeeds"
        )),
    };
    let record = format!("{ISSUER_PREFIX}{name}");
    write_record(&app, &record, &issuer, ErrorCode::IssuerInvalid).await?;
    info!(issuer = name, "added or changed an issuer of tokens");
    Ok(json_response(&IssuerInfo {
        warning,
        ..describe(&name, &issuer)
    }))
}

/// Checks that the issuer has keys that can verify tokens. Keys that are unavailable for now do not make the issuer
/// invalid: it may start later than tidings.
async fn check_keys(issuer: &Issuer, proxy: Option<&OutgoingProxy>) -> Result<(), KeysError> {
    if let Some(set) = &issuer.jwks {
        // The private part of RSA and elliptic keys, and a symmetric key (RFC 7518 §6).
        let is_secret = |key: &Value| key.get("d").is_some() || key.get("k").is_some();
        if set["keys"].as_array().into_iter().flatten().any(is_secret) {
            return Err(KeysError::Invalid(String::from(
                "Jwks contains a private or symmetric key: store public keys only",
            )));
        }
        return match KeySet::parse(set).is_some_and(|keys| !keys.is_empty()) {
            true => Ok(()),
            false => Err(KeysError::Invalid(format!(
                "Jwks has no usable key: use {{\"keys\":[…]}} with {SUPPORTED_KEYS}"
            ))),
        };
    }
    let reason = match timeout(KEYS_WAIT_MAX, read_keys(issuer, proxy)).await {
        Ok(Ok(keys)) if keys.is_empty() => format!("JwksUrl has no {SUPPORTED_KEYS}"),
        Ok(read) => return read.map(drop),
        Err(_) => format!("no response within {} s", KEYS_WAIT_MAX.as_secs()),
    };
    Err(KeysError::Unavailable(reason))
}

/// `DELETE /v1/issuers/{name}`.
pub(crate) async fn delete(app: ServerApp, Path(name): Path<String>) -> ApiResult {
    let record = format!("{ISSUER_PREFIX}{name}");
    if !delete_record(&app, &record, ErrorCode::IssuerInvalid).await? {
        return Err(no_issuer(&name));
    }
    info!(issuer = name, "deleted an issuer of tokens");
    Ok(json_response(&Done::default()))
}

fn no_issuer(name: &str) -> ApiError {
    ApiError::new(
        ErrorCode::NoIssuer,
        format!("there is no issuer {name:?}: tidings issuer list shows all"),
    )
}

fn describe(name: &str, issuer: &Issuer) -> IssuerInfo {
    let mut description = IssuerInfo::new(name.to_owned(), issuer);
    if let Some(Ok(mut url)) = issuer.jwks_url.as_deref().map(reqwest::Url::parse)
        && url.password().is_some()
        && url.set_password(Some("***")).is_ok()
    {
        description.jwks_url = Some(url.into());
    }
    description
}
