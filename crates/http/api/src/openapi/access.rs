//! Tokens and policies.

use serde_json::{Value, json};

use super::operation::{
    json_response, json_response_of, operation, path_parameter, query_parameter, reference,
    with_errors,
};

pub(super) fn paths() -> Value {
    json!({
        "/v1/tokens": {
            "get": operation("tokens", "List the tokens, without their secrets.", json_response(list("Tokens", "Token"))),
            "post": create_token(),
        },
        "/v1/tokens/self": {
            "get": operation("ownToken", "Show which token sent the request.", json_response_of("OwnToken")),
        },
        "/v1/tokens/check": { "post": check_token() },
        "/v1/tokens/{accessor}": {
            "get": of_token("token", "Show a token, without its secret.", "Token"),
            "delete": of_token("revokeToken", "Revoke a token. Its streams end within a second.", "Done"),
        },
        "/v1/audit/denied": { "post": record_denied() },
        "/v1/policies": {
            "get": operation("policies", "List the policies.", json_response(list("Policies", "PolicyName"))),
        },
        "/v1/policies/{name}": {
            "get": of_policy("policy", "Show a policy.", "Policy"),
            "put": put_policy(),
            "delete": of_policy("deletePolicy", "Delete a policy. Tokens that name it lose its permissions.", "Done"),
        },
        "/v1/issuers": {
            "get": operation("issuers", "List the systems whose JSON Web Tokens give access.", json_response(list("Issuers", "Issuer"))),
        },
        "/v1/issuers/{name}": {
            "get": of_issuer("issuer", "Show an issuer of tokens.", "Issuer"),
            "put": put_issuer(),
            "delete": of_issuer("deleteIssuer", "Delete an issuer. Its tokens give no access any more.", "Done"),
        },
    })
}

fn list(property: &str, item: &str) -> Value {
    json!({ "type": "object", "required": [property], "properties": {
        property: { "type": "array", "items": reference(item) },
    } })
}

fn create_token() -> Value {
    let mut create = operation(
        "createToken",
        "Create a token. Only this response has its secret.",
        json_response_of("NewToken"),
    );
    create["requestBody"] = json!({ "required": true,
        "content": { "application/json": { "schema": reference("TokenRequest") } } });
    with_errors(
        create,
        &[(
            "400",
            "The request is invalid (token_invalid, ttl_invalid), or a policy does not exist (no_policy).",
        )],
    )
}

fn check_token() -> Value {
    let mut check = operation(
        "checkToken",
        "Verify a client's token and return its permissions, or null if it is invalid. Relays use this.",
        json_response(json!({ "type": ["object", "null"] })),
    );
    check["parameters"] = json!([query_parameter(
        "unguarded",
        "The relay requires no token. If this server requires none either, it permits everything.",
        json!({ "type": "boolean", "default": false }),
    )]);
    check["requestBody"] = json!({ "required": true,
        "content": { "text/plain": { "schema": { "type": "string", "description": "The token." } } } });
    check
}

fn record_denied() -> Value {
    let mut record = operation(
        "recordDenied",
        "Add an administrative request that a relay has denied to the audit log. Relays use this.",
        json_response_of("Done"),
    );
    let text = json!({ "type": "string" });
    record["requestBody"] = json!({ "required": true, "content": { "application/json": { "schema": {
        "type": "object", "required": ["Accessor", "Method", "Path", "Target", "Status"], "properties": {
            "Accessor": text, "Address": { "type": ["string", "null"] }, "Method": text, "Path": text, "Target": text,
            "Status": { "type": "integer" },
        },
    } } } });
    record
}

fn of_token(id: &str, summary: &str, response: &str) -> Value {
    let mut operation = operation(id, summary, json_response_of(response));
    operation["parameters"] = json!([path_parameter("accessor", "The token's accessor ID.")]);
    with_errors(operation, &[("404", "There is no such token (no_token).")])
}

fn of_policy(id: &str, summary: &str, response: &str) -> Value {
    let mut operation = operation(id, summary, json_response_of(response));
    operation["parameters"] = json!([path_parameter("name", "The policy's name.")]);
    with_errors(
        operation,
        &[("404", "There is no such policy (no_policy).")],
    )
}

fn put_policy() -> Value {
    let mut put = operation(
        "putPolicy",
        "Add or replace a policy. It applies to existing tokens at once.",
        json_response_of("Policy"),
    );
    put["parameters"] = json!([path_parameter("name", "The policy's name.")]);
    put["requestBody"] = json!({ "required": true,
        "content": { "application/json": { "schema": reference("PolicyChange") } } });
    with_errors(
        put,
        &[(
            "400",
            "The policy is invalid (policy_invalid); the error's Message says why.",
        )],
    )
}

fn of_issuer(id: &str, summary: &str, response: &str) -> Value {
    let mut operation = operation(id, summary, json_response_of(response));
    operation["parameters"] = json!([path_parameter("name", "The issuer's name.")]);
    with_errors(
        operation,
        &[("404", "There is no such issuer (no_issuer).")],
    )
}

fn put_issuer() -> Value {
    let mut put = operation(
        "putIssuer",
        "Add or replace a system whose JSON Web Tokens give access.",
        json_response_of("Issuer"),
    );
    put["parameters"] = json!([path_parameter("name", "The issuer's name.")]);
    put["requestBody"] = json!({ "required": true,
        "content": { "application/json": { "schema": reference("IssuerChange") } } });
    with_errors(
        put,
        &[(
            "400",
            "The issuer is invalid (issuer_invalid), or a policy does not exist (no_policy).",
        )],
    )
}

pub(super) fn schemas() -> Value {
    let text = json!({ "type": "string" });
    let names = json!({ "type": "array", "items": text });
    let level = json!({ "enum": ["none", "read", "write"] });
    let rule = json!({ "type": "object", "required": ["Namespace", "Permissions"], "properties": {
        "Namespace": { "type": "string", "description": "A namespace, or its beginning and *. Only * and an empty text match events without a namespace." },
        "Topic": { "type": "string", "default": "*", "description": "A topic, or its beginning and *." },
        "KeyPrefix": { "type": "string", "default": "", "description": "How the key begins." },
        "Permissions": { "type": "array", "items": { "enum": ["read", "publish", "write", "deny"] } },
    } });
    let policy = json!({
        "Description": text,
        "Rules": { "type": "array", "items": rule },
        "Rights": { "type": "object", "properties": {
            "Webhooks": level, "Catalog": level, "Agents": level, "Servers": level, "Access": level,
        } },
    });
    let mut named = policy.clone();
    named["Name"] = text.clone();
    named["Warning"] = text.clone();
    let token = json!({
        "Accessor": { "type": "string", "description": "Identifies the token in lists, logs and events." },
        "Name": text,
        "Policies": names,
        "Created": { "type": "string", "format": "date-time" },
        "Expires": { "type": ["string", "null"], "format": "date-time" },
        "Expired": { "type": "boolean" },
    });
    let mut new_token = token.clone();
    new_token["Secret"] = json!({ "type": "string", "description": "Send it as Authorization: Bearer or X-Nomad-Token." });
    new_token["Warning"] = text.clone();
    let issuer = json!({
        "JwksUrl": { "type": "string", "description": "URL of the issuer's public keys." },
        "Jwks": { "type": "object", "description": "The public keys, if they are not read from a URL." },
        "Ca": { "type": "string", "description": "CA certificates in PEM format for JwksUrl." },
        "Issuer": { "type": "string", "description": "The claim iss that tokens need." },
        "Audience": { "type": "string", "description": "The claim aud that tokens need." },
        "Grants": { "type": "array", "items": { "type": "object", "required": ["Claims", "Policies"], "properties": {
            "Claims": { "type": "object", "additionalProperties": { "type": ["string", "number", "boolean", "object"] }, "description": "Claims, each with an exact value or a prefix that ends in *. Name a nested claim by a path with dots, by a JSON Pointer, or by nested objects." },
            "Policies": names,
        } } },
    });
    let mut named_issuer = issuer.clone();
    named_issuer["Name"] = text.clone();
    named_issuer["Warning"] = text.clone();
    json!({
        "Issuer": { "type": "object", "required": ["Name", "Audience", "Grants"], "properties": named_issuer },
        "IssuerChange": { "type": "object", "required": ["Audience", "Grants"], "additionalProperties": false, "properties": issuer },
        "Token": { "type": "object", "required": ["Accessor", "Policies"], "properties": token },
        "NewToken": { "type": "object", "required": ["Accessor", "Policies", "Secret"], "properties": new_token },
        "TokenRequest": { "type": "object", "required": ["Policies"], "additionalProperties": false, "properties": {
            "Name": { "type": "string", "description": "What the token is for." },
            "Policies": names,
            "Ttl": { "type": ["string", "null"], "description": "Duration after which the token expires, such as 720h." },
        } },
        "OwnToken": { "type": "object", "required": ["Accessor", "Policies", "Unlimited"], "properties": {
            "Accessor": { "type": "string", "description": "Empty for the agents' own token." },
            "Policies": names,
            "Unlimited": { "type": "boolean" },
        } },
        "PolicyName": { "type": "object", "required": ["Name"], "properties": { "Name": text, "Description": text } },
        "Policy": { "type": "object", "required": ["Name", "Rules"], "properties": named },
        "PolicyChange": { "type": "object", "additionalProperties": false, "properties": policy },
    })
}
