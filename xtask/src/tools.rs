//! Finds the programs that tests and linters need beside cargo, or installs them under `target/`.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::commands::{in_path, output, run, succeeds, version};
use crate::debian::{apt_install, find_packaged, unpack_package};
use crate::dist::NFPM;
use crate::go::{build_go_program, download_go_module, find_go, install_go_program};
use crate::page;
use crate::workspace::Workspace;

/// Serf's newer release line, which members of older pools meet during an upgrade.
const NEWER_SERF: &str = "github.com/hashicorp/serf/cmd/serf@v0.10.2";

/// A program of Debian: its path, the argument that prints its version, and its package.
type Packaged = (&'static str, &'static str, &'static str);

/// The programs of Debian that the tests need.
const PACKAGED: [Packaged; 10] = [
    ("/usr/sbin/ip", "-Version", "iproute2"),
    ("/usr/bin/serf", "version", "serf"),
    ("/usr/sbin/glusterd", "--version", "glusterfs-server"),
    ("/usr/sbin/nats-server", "--version", "nats-server"),
    ("/usr/bin/systemd-analyze", "--version", "systemd"),
    ("/usr/sbin/nginx", "-v", "nginx"),
    ("/usr/bin/pkg-config", "--version", "pkg-config"),
    ("/usr/bin/promtool", "--version", "prometheus"),
    ("/usr/bin/prometheus", "--version", "prometheus"),
    (
        "/usr/bin/prometheus-alertmanager",
        "--version",
        "prometheus-alertmanager",
    ),
];

/// Those that only the tests of the packages and of the `Dockerfile` need.
const PACKAGERS: [Packaged; 3] = [
    ("/usr/bin/buildah", "--version", "buildah"),
    ("/usr/bin/mmdebstrap", "--version", "mmdebstrap"),
    ("/usr/bin/rpm", "--version", "rpm"),
];

/// What to do if Go cannot build a program.
const GO_REMEDY: &str = "let `go` reach a module proxy (GOPROXY), and run this again";

/// The specification of CEL, with its conformance cases.
const CEL_SPEC: &str = "cel.dev/expr@v0.25.2";

/// Accepts log lines as Loki and as Elasticsearch do, and can be queried for them.
const VICTORIA_LOGS: &str = "github.com/VictoriaMetrics/VictoriaLogs/app/victoria-logs@v1.52.2";

/// The current engine of ClickHouse, as a library for Python.
const CHDB: &str = "chdb-core==26.9.0";

/// DuckDB, as a library for Python.
const DUCKDB: &str = "duckdb==2.0.1";

/// The conda-forge packages of a real Nomad: a recent one, and the oldest.
const NOMAD: &str = "nomad=1.11.3";
const OLDEST_NOMAD: &str = "nomad=1.3.14";

/// The newest and the oldest Kubernetes of conda-forge, and the etcd for both.
const KUBERNETES: [(&str, &str); 2] = [("kubernetes", "1.34.3"), ("oldest-kubernetes", "1.17.2")];
const ETCD: &str = "etcd=3.4.16";

/// The name server of the cluster with real kubelets.
const COREDNS: &str = "coredns=1.8.4";

/// The conda-forge package of Traefik, which reads Nomad's event stream.
const TRAEFIK: &str = "traefik=3.7.1";

/// The conda-forge package of a proxy that signs people in before they reach the page.
const OAUTH2_PROXY: &str = "oauth2-proxy=7.15.1";

/// The conda-forge package of Node.js for the clients of MCP, whose conformance scenarios need version 22 or later.
const MCP_NODE: &str = "nodejs=24.16.0";

/// The conda-forge packages of two S3 servers, for the archive.
const SEAWEEDFS: &str = "seaweedfs=4.18";
const GARAGE: &str = "garage=2.2.0";

/// The conda-forge package of mdBook, which builds the site of the manual.
const MDBOOK: &str = "mdbook=0.5.2";

/// Programs that check the files in `deploy/`, and their conda-forge packages.
const DEPLOYMENT_TOOLS: [(&str, &str); 2] = [
    ("helm", "kubernetes-helm=4.2.0"),
    ("docker-compose", "docker-compose=5.5.1"),
];

/// The programs for the tests that this machine has, and those that are missing.
#[derive(Default)]
pub struct Tools {
    /// Variables that name the programs for the test harness.
    environment: Vec<(String, PathBuf)>,
    /// Each missing program, why it is missing, and the command that installs it.
    pub missing: Vec<(String, String)>,
}

impl Tools {
    /// Install what is missing and can be installed without a password.
    pub fn install(workspace: &Workspace) -> Self {
        let mut tools = Self::default();
        tools.add_packaged(&PACKAGED);
        for name in ["make", "cc"] {
            let found = find_packaged(name, "--version", "build-essential");
            let found = found.and_then(|()| in_path(name));
            tools.add(name, "sudo apt-get install build-essential", found);
        }
        let python = tools.add(
            "python",
            "sudo apt-get install python3 python3-venv",
            python_with_clients(workspace),
        );
        let python = python.unwrap_or_else(|| "python3".into());
        tools.add(
            "chdb",
            "sudo apt-get install python3 python3-venv",
            python_package(workspace, &python, "interop/chdb", CHDB),
        );
        tools.add(
            "duckdb",
            "sudo apt-get install python3 python3-venv",
            python_package(workspace, &python, "interop/duckdb", DUCKDB),
        );
        tools.add(
            "clickhouse",
            "sudo apt-get install clickhouse-server",
            find_clickhouse(workspace),
        );
        let go = tools.add(
            "go",
            "install Go from https://go.dev/dl/",
            find_go(workspace, || Ok(python.clone())),
        );
        if let Some(go) = go {
            tools.add_go_programs(workspace, &go);
        }
        tools.add(
            "kafka",
            "sudo apt-get install default-jre-headless maven",
            copy_kafka(workspace),
        );
        tools.add(
            "nomad",
            &format!(
                "micromamba create --prefix target/interop/nomad --channel conda-forge {NOMAD}"
            ),
            find_nomad(workspace),
        );
        tools.add(
            "oldest-nomad",
            &format!(
                "micromamba create --prefix target/interop/oldest-nomad --channel conda-forge {OLDEST_NOMAD}"
            ),
            install_nomad(workspace, "interop/oldest-nomad", OLDEST_NOMAD),
        );
        tools.add(
            "traefik",
            &format!(
                "micromamba create --prefix target/interop/traefik --channel conda-forge {TRAEFIK}"
            ),
            install_traefik(workspace),
        );
        for (name, package, found) in [
            ("seaweedfs", SEAWEEDFS, seaweedfs(workspace)),
            ("garage", GARAGE, garage(workspace)),
            ("oauth2-proxy", OAUTH2_PROXY, oauth2_proxy(workspace)),
        ] {
            let remedy = format!(
                "micromamba create --prefix target/interop/{name} --channel conda-forge {package}"
            );
            tools.add(name, &remedy, found);
        }
        for (name, version) in KUBERNETES {
            let packages = kubernetes_packages(version);
            tools.add(
                name,
                &format!(
                    "micromamba create --prefix target/interop/{name} --channel conda-forge {packages}"
                ),
                install_kubernetes(workspace, name, version),
            );
        }
        // Its own environment, because it needs an older pydantic than the other clients.
        let requirements = "interop/nomad-tools/requirements.txt";
        let nomad_tools = python_environment(workspace, "interop/nomad-tools", requirements);
        tools.add(
            "nomad-tools",
            "sudo apt-get install python3 python3-venv",
            nomad_tools.map(|environment| environment.join("bin/nomadtools")),
        );
        // Its own environment, because it needs Python 3.10.
        let requirements = "interop/mcp-clients/requirements.txt";
        let mcp_python = python_environment(workspace, "interop/mcp-python", requirements);
        tools.add(
            "mcp-python",
            "sudo apt-get install python3 python3-venv",
            mcp_python.map(|environment| environment.join("bin/python")),
        );
        tools.add(
            "mcp-node",
            &format!(
                "micromamba create --prefix target/interop/mcp-node --channel conda-forge {MCP_NODE}"
            ),
            mcp_node(workspace),
        );
        for (program, package) in DEPLOYMENT_TOOLS {
            tools.add(
                program,
                &format!(
                    "micromamba create --prefix target/interop/{program} --channel conda-forge {package}"
                ),
                find_deployment_tool(workspace, program, package),
            );
        }
        tools.add(
            "node",
            "sudo apt-get install chromium-headless-shell nodejs npm",
            page::install(workspace, &python),
        );
        if !is_root() {
            let remedy = "sudo env PATH=\"$PATH\" cargo xtask test --all";
            tools.missing.push(("root".into(), remedy.into()));
        }
        tools
    }

    /// Install the programs that build and install packages and images.
    pub fn add_packagers(&mut self, workspace: &Workspace) {
        self.add_packaged(&PACKAGERS);
        self.add("nfpm", GO_REMEDY, go_program(workspace, NFPM, "nfpm/nfpm"));
    }

    /// Compile Loki and VictoriaLogs, which takes minutes.
    pub fn add_log_stores(&mut self, workspace: &Workspace) {
        let victoria = go_program(workspace, VICTORIA_LOGS, "victoria-logs/victoria-logs");
        self.add("victoria-logs", GO_REMEDY, victoria);
        let go = find_go(workspace, || python_with_clients(workspace));
        // `tool` is the program that its `go.mod` names.
        let loki = go.and_then(|go| build_go_program(workspace, &go, "loki", "tool"));
        self.add("loki", GO_REMEDY, loki);
    }

    fn add_packaged(&mut self, programs: &[Packaged]) {
        for &(program, version, package) in programs {
            let name = program.rsplit('/').next().unwrap_or(program);
            let found = find_packaged(program, version, package).map(|()| program.into());
            self.add(name, &format!("sudo apt-get install {package}"), found);
        }
    }

    fn add_go_programs(&mut self, workspace: &Workspace, go: &Path) {
        let client = build_go_program(workspace, go, "go-nomad-client", ".");
        self.add("go-client", GO_REMEDY, client);
        let serf = install_go_program(workspace, go, NEWER_SERF, "serf-new/serf");
        self.add("serf-new", GO_REMEDY, serf);
        self.add("cel-spec", GO_REMEDY, download_go_module(go, CEL_SPEC));
    }

    /// Note where a program is, or why it is missing.
    fn add(&mut self, name: &str, remedy: &str, found: Result<PathBuf>) -> Option<PathBuf> {
        match found {
            Ok(path) => {
                let variable = format!("TIDINGS_{}", name.replace('-', "_").to_uppercase());
                self.environment.push((variable, path.clone()));
                Some(path)
            }
            Err(error) => {
                println!("no {name}: {error:#}");
                self.missing.push((name.to_owned(), remedy.to_owned()));
                None
            }
        }
    }

    /// Pass the paths of the programs to a test command.
    pub fn pass_to(&self, command: &mut Command) {
        command.envs(self.environment.iter().map(|(name, path)| (name, path)));
    }
}

/// Finds a program of a Debian package, or installs the package.
pub fn debian_program(program: &str, package: &str) -> Result<PathBuf> {
    find_packaged(program, "--version", package)?;
    in_path(program)
}

/// Builds a published Go program, as `folder/program` under `target/interop`.
pub fn go_program(workspace: &Workspace, wanted: &str, name: &str) -> Result<PathBuf> {
    let go = find_go(workspace, || python_with_clients(workspace))?;
    install_go_program(workspace, &go, wanted, name)
}

fn is_root() -> bool {
    output(Command::new("id").arg("-u")).is_some_and(|id| id == "0")
}

/// The Python of a virtual environment with the pinned clients.
fn python_with_clients(workspace: &Workspace) -> Result<PathBuf> {
    let venv = python_environment(
        workspace,
        "interop/python",
        "interop/python-requirements.txt",
    )?;
    Ok(venv.join("bin/python"))
}

/// A virtual environment under the target directory with the packages of a requirements file.
pub fn python_environment(
    workspace: &Workspace,
    folder: &str,
    requirements: &str,
) -> Result<PathBuf> {
    let venv = workspace.target(folder);
    let python = venv.join("bin/python");
    let pinned = workspace.path(requirements);
    let wanted =
        std::fs::read(&pinned).with_context(|| format!("cannot read {}", pinned.display()))?;
    let stamp = venv.join("installed.txt");
    if std::fs::read(&stamp).is_ok_and(|installed| installed == wanted)
        && succeeds(Command::new(&python).args(["-m", "pip", "check"]))
    {
        return Ok(venv);
    }

    let system = find_python()?;
    println!("installing {requirements} into {}", venv.display());
    run(Command::new(&system)
        .args(["-m", "venv", "--clear"])
        .arg(&venv))
    .context("cannot create a Python virtual environment")?;
    run(Command::new(&python)
        .args(["-m", "pip", "install", "--quiet", "--requirement"])
        .arg(&pinned))
    .context("cannot install Python packages from PyPI; PIP_INDEX_URL can name a mirror")?;
    std::fs::write(&stamp, wanted).with_context(|| format!("cannot write {}", stamp.display()))?;
    Ok(venv)
}

/// A system Python that can make virtual environments, from apt when it is missing.
fn find_python() -> Result<PathBuf> {
    let python = PathBuf::from("python3");
    // ensurepip is what Debian splits off into python3-venv.
    let complete = || succeeds(Command::new("python3").args(["-c", "import venv, ensurepip"]));
    if !complete() {
        apt_install(&["python3", "python3-venv"])?;
        if !complete() {
            bail!(
                "python3 still cannot make virtual environments after python3-venv was installed"
            );
        }
    }
    Ok(python)
}

/// Node.js, with the packages of `web/` and Chromium.
pub fn browser(workspace: &Workspace) -> Result<PathBuf> {
    page::install(workspace, &python_with_clients(workspace)?)
}

/// A Python, and the folders for its `PYTHONPATH` with chDB and DuckDB.
pub fn query_engines(workspace: &Workspace) -> Result<(PathBuf, [PathBuf; 2])> {
    let python = python_with_clients(workspace)?;
    let folders = [
        python_package(workspace, &python, "interop/chdb", CHDB)?,
        python_package(workspace, &python, "interop/duckdb", DUCKDB)?,
    ];
    Ok((python, folders))
}

/// A folder for `PYTHONPATH` with one package. Its dependencies are left out: those of chDB are large, and queries need
/// none of them.
fn python_package(
    workspace: &Workspace,
    python: &Path,
    folder: &str,
    package: &str,
) -> Result<PathBuf> {
    let folder = workspace.target(folder);
    let stamp = folder.join("installed.txt");
    if std::fs::read_to_string(&stamp).is_ok_and(|installed| installed == package) {
        return Ok(folder);
    }
    eprintln!("installing {package} into {}", folder.display());
    run(Command::new(python)
        .args([
            "-m",
            "pip",
            "install",
            "--quiet",
            "--upgrade",
            "--no-deps",
            "--no-compile",
            "--target",
        ])
        .arg(&folder)
        .arg(package))
    .with_context(|| {
        format!("cannot install {package} from PyPI; PIP_INDEX_URL can name a mirror")
    })?;
    std::fs::write(&stamp, package).with_context(|| format!("cannot write {}", stamp.display()))?;
    Ok(folder)
}

/// Debian's ClickHouse server. Its package is only unpacked, because an installation enables a service.
fn find_clickhouse(workspace: &Workspace) -> Result<PathBuf> {
    const PROGRAM: &str = "usr/sbin/clickhouse-server";
    let has_libraries = |program: &PathBuf| {
        output(Command::new("ldd").arg(program)).is_some_and(|list| !list.contains("not found"))
    };
    let folder = workspace.target("interop/clickhouse");
    let candidates = [Path::new("/").join(PROGRAM), folder.join(PROGRAM)];
    if let Some(program) = candidates.into_iter().find(has_libraries) {
        return Ok(program);
    }
    unpack_package("clickhouse-server", &folder)?;
    Ok(folder.join(PROGRAM))
}

/// The folder of a real Kafka broker, which events are brought to: copied from Maven Central, once for each version.
fn copy_kafka(workspace: &Workspace) -> Result<PathBuf> {
    const PLUGIN: &str = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies";
    let works = |program: &str, version: &str| succeeds(Command::new(program).arg(version));
    if !works("java", "-version") || !works("mvn", "-version") {
        apt_install(&["default-jre-headless", "maven"])?;
    }
    let folder = workspace.target("interop/kafka");
    let list = workspace.path("interop/kafka/pom.xml");
    let wanted = std::fs::read(&list).with_context(|| format!("cannot read {}", list.display()))?;
    let stamp = folder.join("installed.xml");
    if std::fs::read(&stamp).is_ok_and(|installed| installed == wanted) {
        return Ok(folder);
    }
    println!("copying a Kafka broker into {}", folder.display());
    // Java would load the libraries of an older version first.
    if folder.exists() {
        std::fs::remove_dir_all(&folder)?;
    }
    run(Command::new("mvn")
        .args(["--batch-mode", "--quiet", "--file"])
        .arg(&list)
        .args([PLUGIN, "-DincludeScope=runtime"])
        .arg(format!("-DoutputDirectory={}", folder.display())))
    .context("cannot copy the Kafka broker; mvn needs to reach Maven Central")?;
    std::fs::write(&stamp, wanted).with_context(|| format!("cannot write {}", stamp.display()))?;
    Ok(folder)
}

/// A Nomad that is new enough for workload identities in files, from conda-forge when there is none.
fn find_nomad(workspace: &Workspace) -> Result<PathBuf> {
    const SINCE: (u32, u32) = (1, 10);
    let recent = |program: &Path| {
        let text = output(Command::new(program).arg("version"));
        let version = text.and_then(|it| version(it.strip_prefix("Nomad v")?));
        version.is_some_and(|version| version >= SINCE)
    };
    let system = output(Command::new("sh").args(["-c", "command -v nomad"]));
    if let Some(system) = system.map(PathBuf::from).filter(|it| recent(it)) {
        return Ok(system);
    }
    install_nomad(workspace, "interop/nomad", NOMAD).with_context(|| {
        let (major, minor) = SINCE;
        format!("no Nomad {major}.{minor} or newer is installed")
    })
}

/// A Nomad from conda-forge, once for each version.
fn install_nomad(workspace: &Workspace, folder: &str, package: &str) -> Result<PathBuf> {
    let folder = workspace.target(folder);
    let program = folder.join("bin/nomad");
    let version = package.trim_start_matches("nomad=");
    let installed = output(Command::new(&program).arg("version"));
    if installed.is_some_and(|it| it.contains(&format!("v{version}"))) {
        return Ok(program);
    }
    install_from_conda(&folder, package)?;
    Ok(program)
}

/// The folders with the programs of the live clusters that Debian lacks.
pub(crate) fn cluster_programs(workspace: &Workspace) -> Result<Vec<PathBuf>> {
    let ((name, version), (helm, helm_package)) = (KUBERNETES[0], DEPLOYMENT_TOOLS[0]);
    let programs = [
        install_kubernetes(workspace, name, version)?.join("kubelet"),
        conda_program(&workspace.target("interop/coredns"), COREDNS, "coredns")?,
        find_deployment_tool(workspace, helm, helm_package)?,
        find_nomad(workspace)?,
    ];
    Ok(programs
        .iter()
        .filter_map(|it| Some(it.parent()?.to_owned()))
        .collect())
}

fn kubernetes_packages(version: &str) -> String {
    format!("kubernetes-server={version} kubernetes-client={version} {ETCD}")
}

/// The folder with the programs of a control plane and `kubectl`, from conda-forge, once for each version.
fn install_kubernetes(workspace: &Workspace, name: &str, version: &str) -> Result<PathBuf> {
    let folder = workspace.target(&format!("interop/{name}"));
    if !has_conda_package(&folder, &format!("kubernetes-server={version}")) {
        install_from_conda(&folder, &kubernetes_packages(version))?;
    }
    Ok(folder.join("bin"))
}

/// The program of SeaweedFS, from conda-forge.
pub fn seaweedfs(workspace: &Workspace) -> Result<PathBuf> {
    conda_program(&workspace.target("interop/seaweedfs"), SEAWEEDFS, "weed")
}

/// The program of Garage, from conda-forge.
pub fn garage(workspace: &Workspace) -> Result<PathBuf> {
    conda_program(&workspace.target("interop/garage"), GARAGE, "garage")
}

/// mdBook from conda-forge, unless the same version is on the `PATH`.
pub(crate) fn mdbook(workspace: &Workspace) -> Result<PathBuf> {
    if output(Command::new("mdbook").arg("--version")) == Some(MDBOOK.replace('=', " v")) {
        return in_path("mdbook");
    }
    let remedy = format!("cargo install --locked {}", MDBOOK.replace('=', "@"));
    conda_program(&workspace.target("interop/mdbook"), MDBOOK, "mdbook")
        .with_context(|| format!("cannot find mdBook; `{remedy}` installs it"))
}

fn oauth2_proxy(workspace: &Workspace) -> Result<PathBuf> {
    conda_program(
        &workspace.target("interop/oauth2-proxy"),
        OAUTH2_PROXY,
        "oauth2-proxy",
    )
}

/// A folder with `bin/node`, and with the packages of `interop/mcp-clients` in `node_modules`.
fn mcp_node(workspace: &Workspace) -> Result<PathBuf> {
    let folder = workspace.target("interop/mcp-node");
    let mut npm = Command::new(conda_program(&folder, MCP_NODE, "node")?);
    npm.arg(folder.join("lib/node_modules/npm/bin/npm-cli.js"));
    for name in ["package.json", "package-lock.json"] {
        let source = workspace.path("interop/mcp-clients").join(name);
        std::fs::copy(&source, folder.join(name))
            .with_context(|| format!("cannot copy {}", source.display()))?;
    }
    page::install_locked_packages(npm, &folder)?;
    Ok(folder)
}

/// A program of a conda-forge package, which is installed once for each version.
fn conda_program(folder: &Path, package: &str, program: &str) -> Result<PathBuf> {
    if !has_conda_package(folder, package) {
        install_from_conda(folder, package)?;
    }
    Ok(folder.join("bin").join(program))
}

/// Whether `folder` has the package `NAME=VERSION`. Some builds of programs do not know their version.
fn has_conda_package(folder: &Path, package: &str) -> bool {
    let records = folder.join("conda-meta").read_dir().into_iter().flatten();
    let wanted = format!("{}-", package.replace('=', "-"));
    let mut names = records.flatten().map(|record| record.file_name());
    names.any(|name| name.to_string_lossy().starts_with(&wanted))
}

/// Traefik from conda-forge. One on the `PATH` may be too old to watch Nomad.
fn install_traefik(workspace: &Workspace) -> Result<PathBuf> {
    let folder = workspace.target("interop/traefik");
    let program = folder.join("bin/traefik");
    if !succeeds(Command::new(&program).arg("version")) {
        install_from_conda(&folder, TRAEFIK)?;
    }
    Ok(program)
}

/// A program on the `PATH`, or from conda-forge.
fn find_deployment_tool(workspace: &Workspace, program: &str, package: &str) -> Result<PathBuf> {
    if let Ok(installed) = in_path(program) {
        return Ok(installed);
    }
    let folder = workspace.target(&format!("interop/{program}"));
    let installed = folder.join("bin").join(program);
    if !succeeds(Command::new(&installed).arg("version")) {
        install_from_conda(&folder, package)?;
    }
    Ok(installed)
}

/// Installs a package of conda-forge into a folder of its own. Spaces separate several packages.
fn install_from_conda(folder: &Path, package: &str) -> Result<()> {
    println!("installing {package} into {}", folder.display());
    // An installation over the remains of an interrupted one would fail.
    if folder.exists() {
        std::fs::remove_dir_all(folder)?;
    }
    run(Command::new("micromamba")
        .args(["create", "--yes", "--quiet", "--prefix"])
        .arg(folder)
        .args(["--channel", "conda-forge"])
        .args(package.split(' ')))
    .with_context(|| format!("micromamba cannot install {package}"))
}

/// cargo-fuzz, built once under `target/` when it is not installed.
pub fn cargo_fuzz(workspace: &Workspace) -> Result<PathBuf> {
    let installed = PathBuf::from("cargo-fuzz");
    if succeeds(Command::new(&installed).arg("--version")) {
        return Ok(installed);
    }
    let root = workspace.target("tools");
    let own = root.join("bin/cargo-fuzz");
    if !own.exists() {
        println!("installing cargo-fuzz into {}", root.display());
        run(workspace
            .cargo(["install", "--locked", "--quiet", "cargo-fuzz", "--root"])
            .arg(&root))
        .context("cannot install cargo-fuzz")?;
    }
    Ok(own)
}

/// Whether rustup knows a nightly toolchain, which cargo-fuzz needs for its sanitizers.
pub fn has_nightly() -> bool {
    succeeds(Command::new("rustc").arg("+nightly").arg("--version"))
}
