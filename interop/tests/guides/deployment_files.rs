//! The files in `deploy/` for systemd, Prometheus, Grafana, Docker Compose and Kubernetes.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use serde::Deserialize;
use serde_json::{Value, json};
use tempfile::TempDir;
use tidings_interop::cluster::{Cluster, ClusterOptions};
use tidings_interop::{
    Network, RunningProgram, installed_program, path_from_env, process, request, require_root,
    tidings,
};

const TOKEN: &str = "the-token-of-all-clients";
const PEERS_SECRET: &str = "the-secret-of-all-servers";
/// Both deployments give this mode to the files with secrets.
const SECRET_MODE: u32 = 0o440;
/// How long the servers may take to form a cluster.
const CLUSTER_TIMEOUT: Duration = Duration::from_secs(60);
/// Delay between checks of a condition.
const POLL: Duration = Duration::from_millis(20);

/// Declare or test the metrics of agents that use TLS, are members of a pool, follow Kubernetes, or have an archive.
const OPTIONAL_METRICS: [&str; 4] = [
    "crates/agent/src/archive/report.rs",
    "crates/kubernetes/follower/tests/following/faults.rs",
    "crates/agent/src/credentials/certificates.rs",
    "crates/agent/src/pool/api.rs",
];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn read(file: &str) -> Result<String> {
    fs::read_to_string(root().join(file)).with_context(|| format!("cannot read {file}"))
}

/// Runs a program that must succeed. Returns its standard output.
fn output(command: &mut Command) -> Result<String> {
    let done = process::output(command)?;
    ensure!(
        done.status.success(),
        "{command:?}: {}{}",
        String::from_utf8_lossy(&done.stdout),
        String::from_utf8_lossy(&done.stderr)
    );
    Ok(String::from_utf8(done.stdout)?)
}

/// All words that are names of metrics.
fn metric_names(text: &str) -> BTreeSet<&str> {
    text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_')
        .filter(|word| word.starts_with("tidings_"))
        .collect()
}

// === systemd ===

/// The settings of the unit, all of which systemd 239 has. Check systemd's file NEWS before you add one.
const SETTINGS_OF_SYSTEMD_239: &str = "\
    After AmbientCapabilities CapabilityBoundingSet Description DynamicUser ExecReload ExecStart ExecStartPre \
    LimitCORE LimitNOFILE LockPersonality MemoryDenyWriteExecute NoNewPrivileges NotifyAccess OOMScoreAdjust \
    PrivateDevices PrivateTmp ProtectControlGroups ProtectHome ProtectKernelModules ProtectKernelTunables \
    ProtectSystem Restart RestartSec RestrictAddressFamilies RestrictNamespaces RestrictRealtime RuntimeDirectory \
    StartLimitBurst StartLimitIntervalSec StateDirectory StateDirectoryMode SystemCallArchitectures \
    SystemCallErrorNumber SystemCallFilter TimeoutStartSec TimeoutStopSec Type UMask User WantedBy Wants";

#[test]
fn service_unit_needs_only_systemd_239_and_permits_netlink() -> Result<()> {
    let unit = read("deploy/tidings.service")?;
    let lines = unit.lines().filter(|line| !line.starts_with("# "));
    let settings: BTreeMap<_, _> = lines.filter_map(|line| line.split_once('=')).collect();
    for name in settings.keys() {
        let mut known = SETTINGS_OF_SYSTEMD_239.split(' ');
        assert!(known.any(|known| known == *name), "{name}");
    }
    // getifaddrs(3) asks the kernel through netlink.
    assert!(settings["RestrictAddressFamilies"].contains("AF_NETLINK"));
    for file in [
        "deploy/tidings.service",
        "packaging/tidings.toml",
        "docs/guides/gluster.md",
        "docs/operating/running.md",
        "docs/operating/upgrading.md",
    ] {
        assert!(!read(file)?.contains("%d/"), "{file}: %d needs systemd 251");
    }
    Ok(())
}

// === Prometheus and Grafana ===

#[test]
fn metrics_in_alerts_and_dashboard_exist() -> Result<()> {
    let cluster = Cluster::start(ClusterOptions {
        relays: 1,
        config: "[gluster]\nudp = [\"127.0.0.1:0\"]\n".to_owned(),
        ..ClusterOptions::default()
    })?;
    let leader = &cluster.servers[cluster.leader()?];
    // No server may run programs, so this webhook sends nothing.
    output(
        Command::new(tidings()?)
            .args(["webhook", "add", "exec:/bin/false", "--name", "ops"])
            .env("TIDINGS_ADDR", leader.url()),
    )?;
    output(
        Command::new(tidings()?)
            .args(["inbox", "add", "notes"])
            .env("TIDINGS_ADDR", leader.url()),
    )?;
    check_counters_of_event_alerts(&cluster)?;
    let declared = OPTIONAL_METRICS.map(read);
    let declared = declared.into_iter().collect::<Result<String>>()?;
    let files = [
        "alerts.yml",
        "alerts.test.yml",
        "event-alerts.yml",
        "dashboard.json",
    ];
    let files = files.map(|file| read(&format!("deploy/monitoring/{file}")));
    let files = files.into_iter().collect::<Result<String>>()?;
    // The leader has some metrics only after it has heard from the other servers.
    let deadline = Instant::now() + CLUSTER_TIMEOUT;
    loop {
        let mut existing = declared.clone();
        for agent in [leader, &cluster.relays[0]] {
            existing += &agent.request("GET", "/v1/metrics", &[], b"")?.text();
        }
        let existing = metric_names(&existing);
        let unknown: Vec<_> = metric_names(&files)
            .into_iter()
            .filter(|name| !existing.contains(name))
            .collect();
        if unknown.is_empty() {
            return Ok(());
        }
        ensure!(
            Instant::now() < deadline,
            "no agent has the metrics {unknown:?}"
        );
        sleep(POLL);
    }
}

/// Adds the counters of `event-alerts.yml` through a relay, as the manual says. Every server must count the same.
fn check_counters_of_event_alerts(cluster: &Cluster) -> Result<()> {
    let (rules, manual) = (
        read("deploy/monitoring/event-alerts.yml")?,
        read("docs/guides/counters.md")?,
    );
    let relay = &cluster.relays[0];
    let blocks = manual.split("```sh\n").skip(1);
    let commands = blocks.flat_map(|block| block.lines().take_while(|line| *line != "```"));
    for command in commands {
        assert!(
            !command.contains("counter add") || rules.contains(command),
            "{command}"
        );
        let script = command.replacen("tidings", "\"$0\"", 1);
        let mut shell = Command::new("sh");
        output(
            shell
                .args(["-c", &script])
                .arg(tidings()?)
                .env("TIDINGS_ADDR", relay.url()),
        )?;
    }
    for (key, status) in [
        ("a", "failed"),
        ("a", "failed"),
        ("b", "running"),
        ("c", "failed"),
    ] {
        let payload = json!({ "Allocation": { "ClientStatus": status } });
        let event = json!({ "Topic": "Allocation", "Type": "AllocationUpdated", "Key": key, "Payload": payload });
        relay.publish(&[event])?;
    }
    for server in &cluster.servers {
        let metrics = server.request("GET", "/v1/metrics", &[], b"")?.text();
        for sample in [
            r#"tidings_counter_events_total{counter="failed-allocations"} 2"#,
            r#"tidings_counter_last_event_timestamp_seconds{counter="backups"} 0"#,
            r#"tidings_events_total{namespace="default",topic="Allocation",type="AllocationUpdated",severity="error"} 3"#,
        ] {
            assert!(
                metrics.lines().any(|line| line == sample),
                "{sample}\n{metrics}"
            );
        }
    }
    let of_relay = relay.request("GET", "/v1/metrics", &[], b"")?.text();
    assert!(!of_relay.contains("tidings_counter_"), "{of_relay}");
    Ok(())
}

#[test]
fn every_fault_of_a_webhook_has_an_alert() -> Result<()> {
    let alerts = read("deploy/monitoring/alerts.yml")?;
    let alerts = metric_names(&alerts);
    for fault in [
        "lag_seconds",
        "lag_frames",
        "failing",
        "disabled",
        "owner_lacks_access",
        "breaker_open",
        "dead_events",
        "given_up_total",
        "frames_missed_total",
    ] {
        let metric = format!("tidings_webhook_{fault}");
        let is_used = alerts.iter().any(|used| used.starts_with(&metric));
        assert!(is_used, "no alert uses {metric}");
    }
    Ok(())
}

#[test]
fn alerts_fire_for_faults_only() -> Result<()> {
    let promtool = path_from_env("TIDINGS_PROMTOOL")?;
    let folder = root().join("deploy/monitoring");
    let check =
        |arguments: &[&str]| output(Command::new(&promtool).args(arguments).current_dir(&folder));
    check(&["check", "rules", "alerts.yml", "event-alerts.yml"])?;
    check(&["test", "rules", "alerts.test.yml", "event-alerts.test.yml"])?;
    let tests = read("deploy/monitoring/alerts.test.yml")?;
    for line in read("deploy/monitoring/alerts.yml")?.lines() {
        if let Some((_, name)) = line.split_once("- alert: ") {
            let expected = format!("alertname=\"{name}\"");
            assert!(tests.contains(&expected), "{name} has no test");
        }
    }
    Ok(())
}

#[test]
fn prometheus_accepts_the_queries_of_the_dashboard() -> Result<()> {
    let promtool = path_from_env("TIDINGS_PROMTOOL")?;
    let dashboard: Value = serde_json::from_str(&read("deploy/monitoring/dashboard.json")?)?;
    let panels = dashboard["panels"].as_array().context("no panels")?;
    let queries = panels
        .iter()
        .filter_map(|panel| panel["targets"].as_array());
    let rules: Vec<Value> = queries
        .flatten()
        .enumerate()
        .map(|(number, target)| {
            let query = target["expr"].as_str().unwrap_or_default();
            // Grafana replaces its variables before it sends a query.
            let query = query.replace("$__rate_interval", "5m");
            json!({ "record": format!("query_{number}"), "expr": query })
        })
        .collect();
    ensure!(rules.len() > 20, "the dashboard has too few queries");
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("rules.yml");
    let groups = json!({ "groups": [{ "name": "dashboard", "rules": rules }] });
    fs::write(&file, groups.to_string())?;
    output(Command::new(promtool).args(["check", "rules"]).arg(file))?;
    Ok(())
}

// === Docker Compose and Kubernetes ===

/// An agent as a deployment file describes it.
#[derive(Debug)]
struct Described {
    /// The name by which the other agents reach it.
    host: String,
    environment: BTreeMap<String, String>,
    /// Its configuration file.
    config: String,
}

/// An authority, and a certificate and key for the chart's service, as PEM.
fn tls_secret() -> Result<[String; 3]> {
    let mut authority = rcgen::CertificateParams::default();
    authority.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let name = &mut authority.distinguished_name;
    name.push(rcgen::DnType::CommonName, "authority");
    let authority = rcgen::CertifiedIssuer::self_signed(authority, rcgen::KeyPair::generate()?)?;
    let key = rcgen::KeyPair::generate()?;
    let certificate = rcgen::CertificateParams::new(["test-tidings".to_owned()])?;
    let certificate = certificate.signed_by(&key, &authority)?;
    Ok([authority.pem(), certificate.pem(), key.serialize_pem()])
}

/// Runs described agents, each on a host of its own.
struct Deployment {
    _agents: Vec<RunningProgram>,
    /// The environment of each agent.
    environments: Vec<BTreeMap<String, String>>,
    _folder: TempDir,
    network: Network,
}

impl Deployment {
    fn start(agents: &[Described]) -> Result<Self> {
        require_root()?;
        let folder = tempfile::tempdir()?;
        let [authority, certificate, key] = tls_secret()?;
        for (name, secret) in [
            ("token", TOKEN),
            ("peers-secret", PEERS_SECRET),
            ("credentials", "access_key = a\nsecret_key = b"),
            ("ca.crt", &authority),
            ("tls.crt", &certificate),
            ("tls.key", &key),
        ] {
            let file = folder.path().join(name);
            fs::write(&file, secret)?;
            fs::set_permissions(&file, Permissions::from_mode(SECRET_MODE))?;
        }
        let network = Network::new(agents.len())?;
        let replace = |value: &str| {
            if value.starts_with("/run/secrets/") {
                let name = value.rsplit('/').next().unwrap_or_default();
                return folder.path().join(name).display().to_string();
            }
            let names = agents.iter().enumerate();
            names.fold(value.to_owned(), |value, (number, agent)| {
                value.replace(
                    &format!("{}:", agent.host),
                    &format!("{}:", network.ip(number)),
                )
            })
        };
        let (mut running, mut environments) = (Vec::new(), Vec::new());
        for (number, agent) in agents.iter().enumerate() {
            let config = folder.path().join(format!("{number}.toml"));
            let secrets = folder.path().display().to_string();
            fs::write(
                &config,
                agent.config.replace("/run/secrets/tidings-tls", &secrets),
            )?;
            let mut command = Command::new(tidings()?);
            command.arg("agent").arg("--config").arg(config);
            command.env(
                "TIDINGS_NODE_DATA_DIR",
                folder.path().join(number.to_string()),
            );
            let variables = agent.environment.iter();
            let environment: BTreeMap<String, String> = variables
                .map(|(name, value)| (name.clone(), replace(value)))
                .collect();
            command.envs(&environment);
            environments.push(environment);
            running.push(
                network
                    .host(number)
                    .run(|| RunningProgram::start(&mut command))??,
            );
        }
        Ok(Self {
            _agents: running,
            environments,
            _folder: folder,
            network,
        })
    }

    /// Runs a probe against the first agent as the kubelet does, until it succeeds. Call it on that agent's host.
    fn await_probe(&self, probe: &Value) -> Result<()> {
        let address = format!("{}:7480", self.network.ip(0));
        let attempt = || -> Result<()> {
            if let Some(path) = probe["httpGet"]["path"].as_str() {
                let scheme = probe["httpGet"]["scheme"].as_str().unwrap_or("HTTP");
                // The kubelet does not verify the certificate.
                let mut curl = Command::new(installed_program("/usr/bin/curl")?);
                curl.args(["--fail", "--insecure", "--noproxy", "*"]);
                output(curl.arg(format!("{scheme}://{address}{path}")))?;
            } else if probe["tcpSocket"].is_object() {
                std::net::TcpStream::connect(&address)?;
            } else {
                let words: Vec<String> = serde_json::from_value(probe["exec"]["command"].clone())?;
                self.exec(&words[1..])?;
            }
            Ok(())
        };
        let deadline = Instant::now() + CLUSTER_TIMEOUT;
        while let Err(error) = attempt() {
            ensure!(Instant::now() < deadline, "{probe}: {error:#}");
            sleep(POLL);
        }
        Ok(())
    }

    /// Runs `tidings` with the environment of the first agent.
    fn exec(&self, arguments: &[String]) -> Result<String> {
        let mut command = Command::new(tidings()?);
        output(command.args(arguments).envs(&self.environments[0]))
    }

    /// Waits until all agents are ready, publishes through the last one, and reads the event from each.
    fn check(&self, agents: usize) -> Result<()> {
        let _guard = self.network.enter()?;
        let addresses =
            (0..agents).map(|number| format!("{}:7480", self.network.ip(number)).parse());
        let addresses = addresses.collect::<Result<Vec<_>, _>>()?;
        let deadline = Instant::now() + CLUSTER_TIMEOUT;
        for address in &addresses {
            loop {
                let response = request(*address, "GET", "/v1/health/ready", &[], b"");
                let state = match response {
                    Ok(response) if response.status == 200 => break,
                    Ok(response) => response.text(),
                    Err(error) => format!("{error:#}"),
                };
                if Instant::now() > deadline {
                    bail!("{address} was not ready within {CLUSTER_TIMEOUT:?}: {state}");
                }
                sleep(POLL);
            }
        }
        let bearer = format!("Bearer {TOKEN}");
        let headers = [
            ("Authorization", bearer.as_str()),
            ("Content-Type", "application/json"),
        ];
        let last = *addresses.last().context("no agents")?;
        let event = br#"{"Events":[{"Topic":"Test","Type":"Done","Key":"here"}]}"#;
        let index = &request(last, "POST", "/v1/events", &headers, event)?.json()?["Index"];
        for address in addresses {
            let target = format!("/v1/event/stream?topic=Test&index={index}");
            let mut stream = tidings_interop::Stream::open(address, &target, &headers[..1])?;
            assert_eq!(stream.next_frame()?["Events"][0]["Key"], "here");
        }
        // Requests without a token are rejected.
        assert_eq!(request(last, "GET", "/v1/status", &[], b"")?.status, 403);
        Ok(())
    }
}

#[test]
fn compose_file_starts_a_cluster_with_a_relay() -> Result<()> {
    let compose = path_from_env("TIDINGS_DOCKER_COMPOSE")?;
    let text = output(
        Command::new(compose)
            .args(["config", "--format", "json"])
            .env("TIDINGS_TOKEN", TOKEN)
            .env("TIDINGS_PEERS_SECRET", PEERS_SECRET)
            .current_dir(root().join("deploy/compose")),
    )?;
    let file: Value = serde_json::from_str(&text)?;
    let services = file["services"].as_object().context("no services")?;
    let describe = |name: &str| -> Result<Described> {
        Ok(Described {
            host: name.to_owned(),
            environment: serde_json::from_value(services[name]["environment"].clone())?,
            config: String::new(),
        })
    };
    let agents = ["s1", "s2", "s3", "relay"].map(describe);
    let agents = agents.into_iter().collect::<Result<Vec<_>>>()?;
    assert_eq!(agents.len(), services.len());
    Deployment::start(&agents)?.check(agents.len())
}

/// The chart's objects, by kind and name.
fn render_chart(settings: &[&str]) -> Result<BTreeMap<(String, String), Value>> {
    render_release("test", settings)
}

fn render_release(release: &str, settings: &[&str]) -> Result<BTreeMap<(String, String), Value>> {
    let chart = root().join("deploy/helm/tidings");
    let text = output(
        helm()?
            .args(["template", release, "--namespace=default"])
            .arg(chart)
            .args(settings.iter().flat_map(|setting| ["--set", setting])),
    )?;
    let mut objects = BTreeMap::new();
    for document in serde_yaml_ng::Deserializer::from_str(&text) {
        let object = Value::deserialize(document)?;
        let kind = object["kind"].as_str().context("no kind")?.to_owned();
        let name = object["metadata"]["name"].as_str().context("no name")?;
        objects.insert((kind, name.to_owned()), object);
    }
    Ok(objects)
}

fn helm() -> Result<Command> {
    Ok(Command::new(path_from_env("TIDINGS_HELM")?))
}

/// The server with this number, as Kubernetes starts it. `tests/kubernetes` runs it with `kubernetes.toml` too.
fn described_pod(objects: &BTreeMap<(String, String), Value>, number: usize) -> Result<Described> {
    let object = |kind: &str| {
        let key = (kind.to_owned(), "test-tidings".to_owned());
        objects.get(&key).with_context(|| format!("no {kind}"))
    };
    let set = &object("StatefulSet")?["spec"];
    let name = format!("test-tidings-{number}");
    let container = &set["template"]["spec"]["containers"][0];
    let variables = container["env"].as_array().context("no variables")?;
    let environment = variables.iter().map(|variable| {
        let value = variable["value"].as_str().unwrap_or(&name);
        let value = value.replace("$(TIDINGS_NODE_NAME)", &name);
        (
            variable["name"].as_str().unwrap_or_default().to_owned(),
            value,
        )
    });
    let service = set["serviceName"].as_str().context("no service")?;
    let config = object("ConfigMap")?["data"]["tidings.toml"].as_str();
    Ok(Described {
        host: format!("{name}.{service}"),
        environment: environment.collect(),
        config: config.context("no configuration")?.to_owned(),
    })
}

#[test]
fn chart_starts_a_cluster() -> Result<()> {
    output(
        helm()?
            .args(["lint", "--strict"])
            .arg(root().join("deploy/helm/tidings")),
    )?;
    let objects = render_chart(&[])?;
    let agents = (0..3).map(|number| described_pod(&objects, number));
    let agents = agents.collect::<Result<Vec<_>>>()?;
    Deployment::start(&agents)?.check(agents.len())
}

fn container(objects: &BTreeMap<(String, String), Value>) -> &Value {
    let set = &objects[&("StatefulSet".to_owned(), "test-tidings".to_owned())];
    &set["spec"]["template"]["spec"]["containers"][0]
}

#[test]
fn probes_of_the_chart_succeed_with_tls() -> Result<()> {
    for config in [
        "config=[log]",
        "config=[http]\ntls_client_ca = \"/run/secrets/tidings-tls/ca.crt\"",
    ] {
        let objects = render_chart(&["servers=1", "tls.secretName=mine", config])?;
        let deployment = Deployment::start(&[described_pod(&objects, 0)?])?;
        let host = deployment.network.host(0);
        let _entered = host.enter()?;
        for probe in ["startupProbe", "livenessProbe", "readinessProbe"] {
            deployment.await_probe(&container(&objects)[probe])?;
        }
        let list = ["server", "list"].map(str::to_owned);
        let servers = deployment.exec(&list)?;
        assert!(servers.contains("https://"), "{servers}");
    }
    Ok(())
}

#[test]
fn server_of_the_chart_is_ready_while_its_archive_is_away() -> Result<()> {
    let objects = render_chart(&[
        "servers=1,kubernetes.enabled=false,serviceAccount.annotations.role=archiver",
        "archive.url=s3://events/a,archive.endpoint=https://127.0.0.1:1,archive.region=eu",
        "archive.secretName=mine,archive.files.ca=ca.crt",
    ])?;
    let account = &objects[&("ServiceAccount".to_owned(), "test-tidings".to_owned())];
    assert_eq!(account["metadata"]["annotations"]["role"], "archiver");
    let deployment = Deployment::start(&[described_pod(&objects, 0)?])?;
    let host = deployment.network.host(0);
    let _entered = host.enter()?;
    deployment.await_probe(&container(&objects)["readinessProbe"])?;
    let status = deployment.exec(&["status".to_owned()])?;
    assert!(status.contains("s3://events/a"), "{status}");
    Ok(())
}

#[test]
fn chart_gives_inboxes_a_port_and_a_service_of_their_own() -> Result<()> {
    let service = ("Service".to_owned(), "test-tidings-inboxes".to_owned());
    // `helm upgrade --reuse-values` can leave out `inboxes`, or some of its keys.
    for off in ["inboxes.port=0", "inboxes=null"] {
        let objects = render_chart(&[off])?;
        assert!(!objects.contains_key(&service), "{off}");
        let text = container(&objects).to_string().to_lowercase();
        assert!(!text.contains("inboxes"), "{text}");
    }
    for (settings, service_type, url) in [
        (
            "inboxes.serviceType=null,inboxes.url=null",
            "ClusterIP",
            Some("http://test-tidings-inboxes.default:80"),
        ),
        (
            "inboxes.serviceType=LoadBalancer,inboxes.url=https://hooks.test",
            "LoadBalancer",
            Some("https://hooks.test"),
        ),
        (
            "config=inboxes.tls_cert = \"/a.pem\"",
            "ClusterIP",
            Some("https://test-tidings-inboxes.default:80"),
        ),
        (
            "config=inboxes.url = \"https://hooks.test\"",
            "ClusterIP",
            None,
        ),
    ] {
        let objects = render_chart(&["inboxes.port=80", settings])?;
        let spec = &objects[&service]["spec"];
        assert_eq!(spec["type"], service_type);
        assert_eq!(
            spec["ports"],
            json!([{ "name": "inboxes", "port": 80, "targetPort": "inboxes" }])
        );
        assert_eq!(
            container(&objects)["ports"][2],
            json!({ "name": "inboxes", "containerPort": 7490 })
        );
        let environment = described_pod(&objects, 0)?.environment;
        assert_eq!(environment["TIDINGS_INBOXES_ADDRESS"], "0.0.0.0:7490");
        let found = environment.get("TIDINGS_INBOXES_URL").map(String::as_str);
        assert_eq!(found, url, "{settings}");
    }
    Ok(())
}

#[test]
fn chart_notices_tls_in_its_config() -> Result<()> {
    for (config, scheme) in [
        ("[http]\ntls_cert = \"/a.pem\" # ours", "HTTPS"),
        ("http.tls_cert = \"/a.pem\"", "HTTPS"),
        ("[http]\ntls_cert = \"off\"", "HTTP"),
        ("[http]\n# tls_cert = \"/a.pem\"", "HTTP"),
        ("[http]\n[peers]\ntls_cert = \"/a.pem\"", "HTTP"),
    ] {
        let objects = render_chart(&[&format!("config={config}")])?;
        for probe in ["startupProbe", "livenessProbe", "readinessProbe"] {
            let found = &container(&objects)[probe]["httpGet"]["scheme"];
            assert_eq!(found, scheme, "{config}");
        }
    }
    let error = render_chart(&["config=http.tls_client_ca = \"/a.pem\""]).unwrap_err();
    assert!(error.to_string().contains("set tls.secretName"), "{error}");
    Ok(())
}

#[test]
fn chart_creates_only_what_its_values_select() -> Result<()> {
    let kinds = |settings: &[&str]| -> Result<Vec<String>> {
        let objects = render_chart(settings)?;
        Ok(objects.into_keys().map(|(kind, _)| kind).collect())
    };
    let all = [
        "ConfigMap",
        "PodDisruptionBudget",
        "Secret",
        "Service",
        "Service",
    ];
    assert_eq!(
        kinds(&["kubernetes.enabled=false"])?,
        [&all[..], &["StatefulSet"]].concat()
    );
    let (role, account) = (
        ["ClusterRole", "ClusterRoleBinding"],
        ["ServiceAccount", "StatefulSet"],
    );
    assert_eq!(kinds(&[])?, [&role[..], &all, &account].concat());
    assert_eq!(
        kinds(&["kubernetes.createRole=false"])?,
        [&all[..], &account].concat()
    );
    assert_eq!(
        kinds(&[
            "serviceMonitor.enabled=true",
            "existingSecret=mine",
            "kubernetes=null",
            "servers=1"
        ])?,
        [
            "ConfigMap",
            "Service",
            "Service",
            "ServiceMonitor",
            "StatefulSet"
        ]
    );
    let error = render_chart(&["servers=4"]).unwrap_err().to_string();
    assert!(error.contains("use 1, 3 or 5"), "{error}");
    Ok(())
}

#[test]
fn names_of_the_chart_are_valid_and_distinct_for_every_release_name() -> Result<()> {
    let long = |end: char| format!("{}{end}", "a".repeat(52));
    let mut sets = BTreeSet::new();
    for release in [&long('x'), &long('y'), &"a".repeat(44), "1.5", "123"] {
        let objects = render_release(release, &["inboxes.port=80,serviceMonitor.enabled=true"])?;
        for ((kind, name), object) in &objects {
            let labels = &object["metadata"]["labels"];
            assert_eq!(labels["app.kubernetes.io/instance"], release);
            match kind.as_str() {
                "StatefulSet" => assert!(name.len() <= 52 && sets.insert(name.clone()), "{name}"),
                "Service" => assert!(
                    name.len() <= 63
                        && name.starts_with(char::is_alphabetic)
                        && !name.contains('.'),
                    "{name}"
                ),
                "ServiceMonitor" => assert_eq!(object["spec"]["endpoints"][0]["honorLabels"], true),
                _ => {}
            }
        }
    }
    // An upgrade must not rename an installation that works.
    assert!(sets.contains(&format!("{}-tidings", "a".repeat(44))));
    assert_eq!(sets.len(), 5);
    Ok(())
}

#[test]
fn role_of_the_chart_covers_only_the_chosen_kinds() -> Result<()> {
    let objects = render_chart(&[
        "kubernetes.namespaces={shop}",
        "kubernetes.kinds={pods,events,certificates.cert-manager.io}",
    ])?;
    assert!(objects.keys().all(|(kind, _)| !kind.starts_with("Cluster")));
    let mut objects = objects.values();
    let role = objects.find(|it| it["kind"] == "Role").context("no role")?;
    assert_eq!(role["metadata"]["namespace"], "shop");
    let verbs = ["list", "watch"];
    let rules = json!([
        { "apiGroups": [""], "resources": ["events", "pods"], "verbs": verbs },
        { "apiGroups": ["cert-manager.io"], "resources": ["certificates"], "verbs": verbs },
    ]);
    assert_eq!(role["rules"], rules);
    for kind in ["Certificate", "ingresses", "*"] {
        let error = render_chart(&[&format!("kubernetes.kinds={{{kind}}}")]).unwrap_err();
        assert!(error.to_string().contains("api-resources"), "{error}");
    }
    Ok(())
}

#[test]
fn one_value_of_the_chart_sets_and_permits_last_lines() -> Result<()> {
    for is_on in [false, true] {
        let objects = render_chart(&[&format!("kubernetes.lastLines={is_on}")])?;
        let text: String = objects.values().map(ToString::to_string).collect();
        assert_eq!(text.contains("pods/log"), is_on);
        assert_eq!(text.contains("\\nlast_lines = true"), is_on);
    }
    Ok(())
}

/// The follower reads Events in the core group, under either name.
#[test]
fn role_of_the_chart_grants_core_events_for_events_k8s_io() -> Result<()> {
    let objects = render_chart(&[
        "kubernetes.namespaces={shop}",
        "kubernetes.kinds={events.events.k8s.io}",
    ])?;
    let mut objects = objects.values();
    let role = objects.find(|it| it["kind"] == "Role").context("no role")?;
    let rules = json!([{ "apiGroups": [""], "resources": ["events"], "verbs": ["list", "watch"] }]);
    assert_eq!(role["rules"], rules);
    Ok(())
}
