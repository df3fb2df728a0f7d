//! A team's causes have nothing of a namespace that it may not read, on a server and through a relay.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use serde_json::{Value, json};
use tidings_kubernetes_scripted::ScriptedServer;

use crate::real_agent::{Agent, eventually};

const OWN: &str = "the-token-of-the-agents";
/// Names that occur only in the hidden namespace.
const HIDDEN: [&str; 2] = ["vaultd", "treasurer"];
/// The hidden Service and its namespace. The team's own Deployment has their address, so its events may have them.
const CALLED: [&str; 2] = ["ledger", "payments"];

/// A Deployment with one Pod, and its Service.
#[derive(Clone, Copy)]
struct Application {
    namespace: &'static str,
    name: &'static str,
    service: &'static str,
    calls: &'static str,
}

/// `web` calls `ledger` of another team. Both that and `checkout` call `stock`.
const WEB: Application = Application {
    namespace: "shop",
    name: "web",
    service: "web",
    calls: "ledger.payments",
};
const LEDGER: Application = Application {
    namespace: "payments",
    name: "vaultd",
    service: "ledger",
    calls: "stock.shop",
};
const CHECKOUT: Application = Application {
    namespace: "shop",
    name: "checkout",
    service: "checkout",
    calls: "stock.shop",
};
const STOCK: Application = Application {
    namespace: "shop",
    name: "stock",
    service: "stock",
    calls: "db.shop",
};

impl Application {
    fn install(self, cluster: &ScriptedServer) {
        let Application {
            namespace,
            name,
            calls,
            ..
        } = self;
        let labels = json!({ "app": name });
        let variable = json!({ "name": "UPSTREAM_URL", "value": format!("http://{calls}.svc:80") });
        let pod = json!({ "containers": [{ "name": "app", "image": "app:1", "env": [variable] }] });
        cluster.put(&json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "namespace": namespace, "name": name },
            "spec": { "replicas": 1, "selector": { "matchLabels": labels }, "template": { "metadata": { "labels": labels }, "spec": pod } },
            "status": { "replicas": 1, "updatedReplicas": 1, "readyReplicas": 1, "availableReplicas": 1 },
        }));
        self.select(name, "helm", cluster);
    }

    /// Sets the selector of the Service, and its endpoints.
    fn select(self, app: &str, manager: &str, cluster: &ScriptedServer) {
        let Application {
            namespace,
            name,
            service,
            ..
        } = self;
        let uid = format!("service-{service}");
        let owned = json!({ "manager": manager, "operation": "Update", "fieldsV1": { "f:spec": { "f:selector": {} } } });
        cluster.put(&json!({
            "apiVersion": "v1", "kind": "Service",
            "metadata": { "namespace": namespace, "name": service, "uid": uid, "managedFields": [owned] },
            "spec": { "selector": { "app": app }, "ports": [{ "port": 80 }] },
        }));
        let endpoint = json!({ "conditions": { "ready": true }, "targetRef": { "kind": "Pod", "name": format!("{name}-1") } });
        let owner = json!({ "apiVersion": "v1", "kind": "Service", "name": service, "uid": uid, "controller": true });
        cluster.put(&json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
            "metadata": { "namespace": namespace, "name": format!("{service}-1"), "ownerReferences": [owner],
                "labels": { "kubernetes.io/service-name": service } },
            "endpoints": Vec::from_iter((app == name).then_some(endpoint)),
        }));
    }

    /// Returns when the server has stored that the Service selects no Pod.
    fn break_selector(self, manager: &str, cluster: &ScriptedServer, server: &Agent) {
        self.select("renamed", manager, cluster);
        let topic = format!("*:service/{}", self.service);
        eventually("the change and its effect", || {
            let events = server.ok(&[
                "history",
                &topic,
                "--namespace",
                self.namespace,
                "--token",
                OWN,
            ]);
            (events.contains("Changed") && events.contains("EndpointsLost")).then_some(())
        });
    }

    /// Publishes an alert about the Service, and returns its index.
    fn alert(self, server: &Agent) -> String {
        let Application {
            namespace, service, ..
        } = self;
        let payload = json!({ "Labels": { "alertname": "Errors", "namespace": namespace, "service": service, "severity": "critical" } });
        let arguments = [
            "publish",
            "Alert",
            "AlertFiring",
            "--key",
            service,
            "--namespace",
            namespace,
            "--payload",
            &payload.to_string(),
        ];
        json_of(server, OWN, &arguments)["Index"].to_string()
    }
}

fn json_of(agent: &Agent, token: &str, arguments: &[&str]) -> Value {
    serde_json::from_str(&agent.ok(&[arguments, &["--output", "json", "--token", token]].concat()))
        .unwrap()
}

/// Starts an agent that requires a token.
fn start(dir: &Path, flags: &[&str], toml: &str) -> Agent {
    let (config, token) = (dir.with_extension("toml"), dir.with_extension("token"));
    std::fs::write(&token, OWN).unwrap();
    std::fs::set_permissions(&token, std::fs::Permissions::from_mode(0o600)).unwrap();
    std::fs::write(&config, format!("http.token_file = {token:?}\n{toml}")).unwrap();
    let own = [
        "--http",
        "127.0.0.1:0",
        "--config",
        config.to_str().unwrap(),
    ];
    let agent = Agent::spawn(dir, &[flags, &own].concat()).unwrap();
    eventually("the agent to answer", || {
        agent
            .run(&["history", "--token", OWN])
            .status
            .success()
            .then_some(())
    });
    agent
}

fn assert_hides_the_other_team(answer: &Value) {
    let whole = answer.to_string();
    assert!(!HIDDEN.iter().any(|name| whole.contains(name)), "{whole}");
    let causes = answer["Causes"].as_array().unwrap().iter();
    let texts = causes.flat_map(|it| [&it["Path"], &it["Reasons"], &it["Event"]["Namespace"]]);
    let texts: String = texts
        .chain([&answer["Symptoms"], &answer["BlindSpots"]])
        .map(Value::to_string)
        .collect();
    assert!(!CALLED.iter().any(|name| texts.contains(name)), "{texts}");
}

#[test]
#[ignore = "not quick"]
fn team_sees_no_name_of_another_namespace_in_causes_also_through_a_relay() {
    let (dir, runtime) = (
        tempfile::tempdir().unwrap(),
        tokio::runtime::Runtime::new().unwrap(),
    );
    let cluster = runtime.block_on(ScriptedServer::start());
    for application in [WEB, LEDGER, CHECKOUT, STOCK] {
        application.install(&cluster);
    }
    let server = start(
        &dir.path().join("server"),
        &["--dev"],
        &format!("kubernetes.address = {:?}", cluster.address()),
    );
    let relay = start(
        &dir.path().join("relay"),
        &["--node", "r1"],
        &format!("relay.servers = [{:?}]", server.address),
    );
    eventually("the twelve objects", || {
        let events = server.ok(&["history", "--namespace", "*", "--token", OWN]);
        (events.matches(" Listed ").count() >= 12).then_some(())
    });
    server.ok(&[
        "policy",
        "put",
        "shop",
        "--allow",
        "shop=read",
        "--token",
        OWN,
    ]);
    let team = json_of(&server, OWN, &["token", "create", "--policy", "shop"]);
    let team = team["Secret"].as_str().unwrap();
    let explain = |agent, token, subject: &str| {
        json_of(agent, token, &["explain", subject, "--namespace", "shop"])
    };

    // The cause is in the team's namespace, and the other team suffers from it too.
    STOCK.break_selector("kubectl-edit", &cluster, &server);
    LEDGER.alert(&server);
    let [of_checkout, of_web] = [CHECKOUT, WEB].map(|it| it.alert(&server));
    let through_ledger = explain(&server, OWN, &of_web);
    assert_eq!(
        through_ledger["Causes"][0]["Event"]["Key"], "stock",
        "{through_ledger}"
    );
    assert!(
        through_ledger["Causes"][0]["Path"]
            .to_string()
            .contains("payments"),
        "{through_ledger}"
    );
    for agent in [&server, &relay] {
        for subject in [&of_checkout, "service/stock"] {
            let answer = explain(agent, team, subject);
            assert_eq!(answer["Causes"][0]["Event"]["Key"], "stock", "{answer}");
            assert_eq!(
                answer["Causes"][0]["ChangedBy"],
                json!(["kubectl-edit"]),
                "{answer}"
            );
            assert_hides_the_other_team(&answer);
        }
        assert_hides_the_other_team(&explain(agent, team, &of_web));
    }

    // The cause is in the other namespace.
    LEDGER.break_selector("treasurer", &cluster, &server);
    let of_web = WEB.alert(&server);
    let of_operator = explain(&relay, OWN, &of_web);
    assert!(
        of_operator["Causes"].to_string().contains("treasurer"),
        "{of_operator}"
    );
    for agent in [&server, &relay] {
        let answer = explain(agent, team, &of_web);
        assert_hides_the_other_team(&answer);
        let blind_spots = answer["BlindSpots"].as_array().unwrap();
        assert!(
            blind_spots.iter().any(|it| it["Kind"] == "denied"),
            "{answer}"
        );
        assert_hides_the_other_team(&explain(agent, team, "deployment/web"));
        let refused = agent.run(&[
            "explain",
            "deployment/vaultd",
            "--namespace",
            "*",
            "--token",
            team,
        ]);
        assert!(!refused.status.success() && refused.stdout.is_empty());
        assert!(!String::from_utf8_lossy(&refused.stderr).contains("payments"));
    }
}
