//! The format of a file of descriptions.

use serde_json::json;
use tidings_kubernetes_kinds::{FieldMeaning, Health, Kinds, Reference, Role};

use crate::with_conditions;

const QUEUE: &str = r#"
[[kind]]
names = ["Queue.example.com"]
role = "server"
pod_template = "spec.worker"

[[kind.state]]
if = "status.backlog > spec.limit"
name = "Overrun"
health = "failing"
message = "{{ status.backlog }} messages wait"

[[kind.reference]]
kind = "Secret"
name = "spec.logins.map(it, it.secret)"

[kind.fields]
"spec.broker" = "setting"
"spec.broker.version" = "image"
"#;

#[test]
fn description_comes_before_the_conventions_and_falls_back_to_them() {
    let mut kinds = Kinds::built_in().clone();
    kinds.add(QUEUE).unwrap();
    let queue = kinds.of("KubeQueue.example.com");
    let object = json!({ "spec": { "limit": 5, "logins": [{ "secret": "a" }] }, "status": { "backlog": 9 } }).to_string();
    let verdict = queue.judge(&object).unwrap();
    assert_eq!(
        (&*verdict.state, &*verdict.message),
        ("Overrun", "9 messages wait")
    );
    let ready = queue.judge(&with_conditions(&[["Ready", "True", ""]]).to_string());
    assert_eq!(ready.unwrap().health, Health::Healthy);
    let (topic, name) = ("KubeSecret".to_owned(), "a".to_owned());
    assert_eq!(queue.references(&object), [Reference { topic, name }]);
    assert_eq!(queue.pod_spec, ["spec", "worker", "spec"]);
    assert_eq!(
        queue.meaning_of_field(&["spec", "broker", "version"]),
        Some(FieldMeaning::Image)
    );
    assert_eq!(
        queue.meaning_of_field(&["spec", "broker", "port"]),
        Some(FieldMeaning::Setting)
    );
    assert_eq!(queue.meaning_of_field(&["spec", "limit"]), None);
    assert!(
        kinds
            .with_role(Role::Server)
            .any(|it| it == "KubeQueue.example.com")
    );
}

#[test]
fn invalid_file_is_rejected_with_its_cause() {
    for (right, wrong, cause) in [
        ("role =", "rule =", "unknown field `rule`"),
        ("\"failing\"", "\"broken\"", "unknown variant `broken`"),
        ("[\"Queue.example.com\"]", "[]", "`names` is empty"),
        (
            "role = \"server\"",
            "like = \"Topic.example.com\"",
            "is like Topic.example.com",
        ),
        (
            "spec.limit",
            "speck.limit",
            "Queue.example.com has an invalid expression",
        ),
    ] {
        let error = Kinds::built_in()
            .clone()
            .add(&QUEUE.replace(right, wrong))
            .unwrap_err();
        assert!(error.to_string().contains(cause), "{error}");
    }
}
