//! Signed requests to an S3 server. They share no code with the agent's client.

use std::fmt::Write as _;
use std::net::SocketAddr;

use anyhow::{Result, ensure};
use data_encoding::HEXLOWER;
use ring::{digest, hmac};

use crate::http::{Response, request};

pub(super) const BUCKET: &str = "archive";
pub(super) const REGION: &str = "us-east-1";
// Garage accepts only keys of this form.
pub(super) const ACCESS_KEY: &str = "GK0123456789abcdef01234567";
pub(super) const SECRET_KEY: &str =
    "5ec4e75ec4e75ec4e75ec4e75ec4e75ec4e75ec4e75ec4e75ec4e75ec4e75ec4";

/// Sends a request with Signature Version 4 for an object, or for the bucket if `name` is empty. `query` is sorted.
pub(super) fn send(
    address: SocketAddr,
    method: &str,
    name: &str,
    query: &[(&str, &str)],
    body: &[u8],
) -> Result<Response> {
    const SIGNED: &str = "host;x-amz-content-sha256;x-amz-date";
    let sha256 = |bytes: &[u8]| HEXLOWER.encode(digest::digest(&digest::SHA256, bytes).as_ref());
    let path = format!("/{BUCKET}/{}", encode(name).replace("%2F", "/"));
    let path = path.trim_end_matches('/');
    let pair = |(name, value): &(&str, &str)| format!("{name}={}", encode(value));
    let query = query.iter().map(pair).collect::<Vec<_>>().join("&");
    let time = jiff::Timestamp::now().strftime("%Y%m%dT%H%M%SZ");
    let (time, content) = (time.to_string(), sha256(body));
    let headers = format!("host:localhost\nx-amz-content-sha256:{content}\nx-amz-date:{time}\n");
    let canonical = [method, path, &query, &headers, SIGNED, &content].join("\n");
    let scope = format!("{}/{REGION}/s3/aws4_request", &time[..8]);
    let canonical = sha256(canonical.as_bytes());
    let text = format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{canonical}");
    let mut key = format!("AWS4{SECRET_KEY}").into_bytes();
    for part in scope.split('/').chain([text.as_str()]) {
        let signed = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), part.as_bytes());
        key = signed.as_ref().to_vec();
    }
    let authorization = format!(
        "AWS4-HMAC-SHA256 Credential={ACCESS_KEY}/{scope}, SignedHeaders={SIGNED}, Signature={}",
        HEXLOWER.encode(&key)
    );
    let mut headers = vec![
        ("Authorization", authorization.as_str()),
        ("X-Amz-Content-Sha256", &content),
        ("X-Amz-Date", &time),
    ];
    if method == "PUT" && body.is_empty() {
        headers.push(("Content-Length", "0"));
    }
    let target = format!("{path}?{query}");
    request(
        address,
        method,
        target.trim_end_matches('?'),
        &headers,
        body,
    )
}

/// Like [`send`], and returns the body. Any status except 2xx is an error.
pub(super) fn succeed(
    address: SocketAddr,
    method: &str,
    name: &str,
    query: &[(&str, &str)],
    body: &[u8],
) -> Result<Vec<u8>> {
    let response = send(address, method, name, query, body)?;
    ensure!(
        (200..300).contains(&response.status),
        "{method} {name}: status {}: {}",
        response.status,
        response.text()
    );
    Ok(response.body)
}

/// The sorted names of the objects that begin with `prefix`.
pub(super) fn list(address: SocketAddr, prefix: &str) -> Result<Vec<String>> {
    let mut names = Vec::new();
    let mut token: Option<String> = None;
    loop {
        let next = token.as_deref().map(|token| ("continuation-token", token));
        let rest = [("list-type", "2"), ("prefix", prefix)];
        let query: Vec<_> = next.into_iter().chain(rest).collect();
        let page = String::from_utf8(succeed(address, "GET", "", &query, b"")?)?;
        names.extend(elements(&page, "Key"));
        token = elements(&page, "NextContinuationToken").pop();
        if token.is_none() {
            names.sort();
            return Ok(names);
        }
    }
}

/// The texts of the XML elements with this name.
fn elements(xml: &str, name: &str) -> Vec<String> {
    let start = format!("<{name}>");
    let text = |rest: &str| Some(rest.split_once('<')?.0.to_owned());
    xml.split(&start).skip(1).filter_map(text).collect()
}

fn encode(text: &str) -> String {
    let mut encoded = String::new();
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            encoded.push(byte.into());
        } else {
            let _ = write!(encoded, "%{byte:02X}");
        }
    }
    encoded
}
