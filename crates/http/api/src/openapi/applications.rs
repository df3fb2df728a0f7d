//! Applications with their own secret and role.

use serde_json::{Value, json};

use super::operation::{
    json_response, json_response_of, operation, path_parameter, query_parameter, reference,
    with_errors,
};

pub(super) fn paths() -> Value {
    let listed = json!({ "type": "object", "required": ["Applications"], "properties": {
        "Applications": { "type": "array", "items": reference("Application") },
    } });
    let mut put = of_application(
        "putApplication",
        "Add an application with its own secret, or change its secret or role.",
        "Application",
    );
    put["requestBody"] = json!({ "required": true,
        "content": { "application/json": { "schema": reference("ApplicationChange") } } });
    let mut check = of_application(
        "checkApplication",
        "Verify an application's token and return its permissions. Relays use this.",
        "ApplicationChecked",
    );
    check["requestBody"] = json!({ "required": true,
        "content": { "text/plain": { "schema": { "type": "string", "description": "The token. If it is empty, the response has the current permissions of the application id." } } } });
    let policies = query_parameter(
        "policies",
        "Whether the relay understands the permissions of policies. Without it, the response has only the role.",
        json!({ "type": "boolean" }),
    );
    check["parameters"] = json!([check["parameters"][0], policies]);
    json!({
        "/v1/apps": {
            "get": operation(
                "applications",
                "List the applications that have their own secret. Like all routes under /v1/apps, this requires the agents' token.",
                json_response(listed),
            ),
        },
        "/v1/apps/{id}": {
            "put": with_errors(put, &[("400", "The Id, Secret or Role is invalid (application_invalid); the error's Message says why.")]),
            "delete": with_errors(of_application("removeApplication", "Remove an application and revoke its access.", "Done"),
                &[("404", "There is no such application (no_application).")]),
        },
        "/v1/apps/{id}/check": { "post": check },
    })
}

fn of_application(id: &str, summary: &str, response: &str) -> Value {
    let mut operation = operation(id, summary, json_response_of(response));
    operation["parameters"] = json!([path_parameter("id", "The application's name.")]);
    operation
}

pub(super) fn schemas() -> Value {
    let role = json!({ "enum": ["read", "write", "operate"],
        "description": "Each role includes the permissions of the previous ones." });
    let policies = json!({ "type": "array", "items": { "type": "string" },
        "description": "If there are any, their permissions apply instead of the role's." });
    json!({
        "Application": { "type": "object", "required": ["Id", "Role"],
            "properties": { "Id": { "type": "string" }, "Role": role, "Policies": policies, "Warning": { "type": "string" } } },
        "ApplicationChange": { "type": "object", "additionalProperties": false,
            "properties": {
                "Secret": { "type": "string", "minLength": 32, "description": "Signs the application's tokens. Required for a new application." },
                "Role": role,
                "Policies": policies,
            } },
        "ApplicationChecked": {
            "description": "Permitted with the application's permissions, Good with its role, Refused with the reason, Unknown, or Removed.",
            "oneOf": [{ "type": "object" }, { "type": "string" }] },
    })
}
