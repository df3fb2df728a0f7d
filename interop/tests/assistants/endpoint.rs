//! What `/mcp` requires of a request, and what it says about itself.

use std::collections::BTreeSet;

use anyhow::{Context, Result};
use serde_json::{Value, json};
use tidings_interop::{Agent, request};

use super::support::{line_after, message, post, text_of, tool_call};
use crate::teams::support::{
    TOKEN, create_token, guarded, manage, revoke, start_server_and_relay, team_token,
};

const METADATA: &str = "/.well-known/oauth-protected-resource/mcp";

/// The example of RFC 8037.
const PUBLIC_KEY: &str = "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo";

/// The status and the challenge in the response to a request for the tools.
fn list_tools(agent: &Agent, token: Option<&str>) -> Result<(u16, String)> {
    let bearer = token.map(|it| format!("Bearer {it}"));
    let header = bearer.as_deref().map(|it| ("Authorization", it));
    let response = post(
        agent,
        header.as_slice(),
        &message(1, "tools/list", &json!({})),
    )?;
    let challenge = response.header("www-authenticate").unwrap_or_default();
    Ok((response.status, challenge.to_owned()))
}

#[test]
fn request_without_a_valid_token_gets_401_with_a_challenge() -> Result<()> {
    let (server, relay) = start_server_and_relay()?;
    let (valid, revoked) = (
        team_token(&server, "a", &["a"])?,
        team_token(&server, "b", &["b"])?,
    );
    revoke(&server, &revoked)?;
    let rule = json!({ "Namespace": "a", "Permissions": ["publish"] });
    manage(
        &server,
        "PUT",
        "/v1/policies/publisher",
        &json!({ "Rules": [rule] }),
    )?;
    let publisher = create_token(&server, &json!({ "Policies": ["publisher"] }))?;
    for agent in [&server, &relay.agent] {
        let challenge = r#"Bearer realm="tidings""#;
        assert_eq!(list_tools(agent, None)?, (401, challenge.to_owned()));
        let invalid = (401, format!(r#"{challenge}, error="invalid_token""#));
        assert_eq!(list_tools(agent, Some("wrong"))?, invalid);
        assert_eq!(list_tools(agent, Some(&revoked.secret))?, invalid);
        assert_eq!(list_tools(agent, Some(&publisher.secret))?.0, 403);
        assert_eq!(list_tools(agent, Some(&valid.secret))?.0, 200);
        // Clients of the other routes rely on 403.
        assert_eq!(
            request(agent.address(), "GET", "/v1/history", &[], b"")?.status,
            403
        );
    }
    Ok(())
}

#[test]
fn only_issuers_for_the_endpoint_are_published() -> Result<()> {
    let (server, relay) = start_server_and_relay()?;
    let metadata = |agent: &Agent| request(agent.address(), "GET", METADATA, &[], b"");
    let put_issuer = |name: &str, audience: &str| {
        let issuer = json!({
            "Issuer": format!("https://{name}.example"),
            "Jwks": { "keys": [{ "kty": "OKP", "crv": "Ed25519", "x": PUBLIC_KEY }] },
            "Audience": audience,
            "Grants": [{ "Claims": { "groups": "ops" }, "Policies": ["management"] }],
        });
        manage(&server, "PUT", &format!("/v1/issuers/{name}"), &issuer)
    };
    put_issuer("jobs", "tidings")?;
    assert_eq!(metadata(&server)?.status, 404);

    put_issuer("people", "https://tidings.example/mcp")?;
    for agent in [&server, &relay.agent] {
        let published = metadata(agent)?.json()?;
        assert_eq!(published["resource"], "https://tidings.example/mcp");
        assert_eq!(
            published["authorization_servers"],
            json!(["https://people.example"])
        );
    }
    let expected =
        format!(r#"Bearer realm="tidings", resource_metadata="https://tidings.example{METADATA}""#);
    assert_eq!(list_tools(&server, None)?, (401, expected));
    Ok(())
}

#[test]
fn invalid_requests_are_rejected_with_their_status() -> Result<()> {
    let agent = Agent::start_with(guarded())?;
    let send = |method: &str, headers: &[(&str, &str)], body: &str| {
        agent.request(method, "/mcp", headers, body.as_bytes())
    };
    let json = ("Content-Type", "application/json");
    let ping = message(1, "ping", &json!({})).to_string();
    assert_eq!(send("POST", &[json], &ping)?.status, 200);
    assert_eq!(
        send("POST", &[json, ("Origin", "http://other.example")], &ping)?.status,
        403
    );
    assert_eq!(
        send("POST", &[("Content-Type", "text/plain")], &ping)?.status,
        415
    );
    assert_eq!(send("GET", &[], "")?.status, 405);
    for (body, status, code) in [
        ("{".to_owned(), 400, -32700),
        (format!("[{ping}]"), 400, -32600),
        (" ".repeat(70_000), 413, -32600),
        (tool_call(1, "publish", &json!({})).to_string(), 200, -32602),
    ] {
        let response = send("POST", &[json], &body)?;
        let reply: Value = serde_json::from_slice(&response.body)?;
        assert_eq!(
            (response.status, &reply["error"]["code"]),
            (status, &json!(code))
        );
    }
    Ok(())
}

#[test]
fn links_have_the_address_that_a_proxy_passes_on() -> Result<()> {
    let agent = Agent::start_with(guarded())?;
    let headers = [
        ("X-Nomad-Token", TOKEN),
        ("X-Forwarded-Proto", "https"),
        ("X-Forwarded-Host", "ops.example"),
        ("X-Forwarded-Prefix", "/tidings"),
    ];
    let reply = post(&agent, &headers, &tool_call(1, "incidents", &json!({})))?.json()?;
    let answer = text_of(&reply["result"], false)?;
    assert_eq!(
        line_after(&answer, "Page: ")?,
        "https://ops.example/tidings/"
    );
    Ok(())
}

#[test]
fn manual_lists_each_tool_with_its_arguments() -> Result<()> {
    let manual = include_str!("../../../docs/guides/assistants.md");
    let listed = post(&Agent::start()?, &[], &message(1, "tools/list", &json!({})))?.json()?;
    for tool in listed["result"]["tools"].as_array().context("no tools")? {
        let name = tool["name"].as_str().context("no name")?;
        let row = line_after(manual, &format!("| `{name}` |"))?;
        let cell = row.split('|').nth(1).context("no arguments")?;
        let documented: BTreeSet<_> = cell
            .split('`')
            .skip(1)
            .step_by(2)
            .chain(["max_tokens"])
            .collect();
        let arguments = tool["inputSchema"]["properties"]
            .as_object()
            .context("no schema")?;
        assert_eq!(
            documented,
            arguments.keys().map(String::as_str).collect(),
            "{name}"
        );
    }
    Ok(())
}
