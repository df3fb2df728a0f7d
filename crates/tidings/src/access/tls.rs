//! `tidings tls`: creates the certificates of a cluster, and describes one.

use std::fmt::Write as _;
use std::fs::{DirBuilder, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::{Context as _, bail, ensure};
use clap::{Args, Subcommand};
use serde::Serialize;
use serde_json::json;
use tidings_text::notation::shell_word;
use tidings_tls::{Authority, CertificateInfo, NodeRole, Validity};

use crate::options::time_span::parse_days;
use crate::terminal::output::OutputArgs;
use crate::terminal::table::Table;

/// Days for which an authority is valid, and the most for a certificate.
const AUTHORITY_DAYS: u32 = 3650;

/// Where the manual and the packages expect the folder of a node.
const DIR_DEFAULT: &str = "/etc/tidings/tls";

/// The files of the authority, and those of a node in its folder.
const AUTHORITY: &str = "ca.pem";
const AUTHORITY_KEY: &str = "ca-key.pem";
const CERTIFICATE: &str = "cert.pem";
const KEY: &str = "key.pem";

/// Names of the machine itself, so that commands on a node can use its agent's default address.
const LOCAL_NAMES: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

/// Verbs for certificates.
#[derive(Debug, Subcommand)]
pub enum TlsVerb {
    /// Create an authority, and the certificates of all nodes
    #[command(after_help = "\
Examples:
  tidings tls init --server s1=10.0.0.1 --server s2=10.0.0.2 --server s3=10.0.0.3
  tidings tls init --dir ./tls --server s1=10.0.0.1,s1.example --agent n1 --agent n2

Servers use the certificates for each other and for the HTTP API. The certificate of an agent also
identifies it to servers, but cannot be used to join them as a server.

The JSON has Authority, and Nodes with Name, Role and Folder.")]
    Init(CreateArgs),
    /// Create certificates for further nodes, with the authority of `tidings tls init`
    #[command(
        visible_alias = "create",
        after_help = "\
Examples:
  tidings tls add --server s4=10.0.0.4
  tidings tls add --dir ./tls --agent n3

To renew a certificate, move the folder of its node away first.

The JSON has Authority, and Nodes with Name, Role and Folder."
    )]
    Add(CreateArgs),
    /// Show the names, the role and the expiry of certificates
    #[command(
        visible_alias = "get",
        after_help = "\
Examples:
  tidings tls show /etc/tidings/tls/s1/cert.pem

The JSON has File, Names, Role and DaysLeft for each certificate."
    )]
    Show(ShowArgs),
}

#[derive(Args, Debug)]
pub struct CreateArgs {
    /// Directory of the authority, which gets a folder for each node
    #[arg(long, value_name = "DIR", default_value = DIR_DEFAULT)]
    dir: PathBuf,
    /// How long the certificates of nodes are valid, such as 90 or 2y
    #[arg(long, value_name = "DAYS", default_value_t = 365, value_parser = parse_validity)]
    days: u32,
    #[command(flatten)]
    nodes: NodeArgs,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Args, Debug)]
#[group(required = true, multiple = true)]
struct NodeArgs {
    /// Name of a server, and the host names and IP addresses at which others reach it (repeatable)
    #[arg(long = "server", value_name = "NAME[=HOST,…]", value_parser = parse_node)]
    servers: Vec<Node>,
    /// Name of a relay or another client, and optionally its host names and IP addresses (repeatable)
    #[arg(long = "agent", value_name = "NAME[=HOST,…]", value_parser = parse_node)]
    agents: Vec<Node>,
}

/// The arguments of `tidings tls show`.
#[derive(Args, Debug)]
pub struct ShowArgs {
    /// Certificates in PEM format
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Node {
    name: String,
    hosts: Vec<String>,
}

/// A node with the folder of its files.
struct NodeFiles<'a> {
    node: &'a Node,
    role: NodeRole,
    folder: PathBuf,
}

fn parse_validity(text: &str) -> Result<u32, String> {
    (u32::try_from(parse_days(text)?).ok())
        .filter(|days| (1..=AUTHORITY_DAYS).contains(days))
        .ok_or_else(|| format!("use 1 to {AUTHORITY_DAYS} days"))
}

pub fn run(verb: TlsVerb) -> anyhow::Result<()> {
    match verb {
        TlsVerb::Init(args) => {
            let dir = absolute(&args.dir)?;
            let authority = Authority::create(Validity::Days(AUTHORITY_DAYS))?;
            let [certificate, key] = [AUTHORITY, AUTHORITY_KEY].map(|name| dir.join(name));
            for file in [&certificate, &key] {
                ensure!(
                    !file.exists(),
                    "{} exists already; create further certificates with `tidings tls add`, or choose another \
                     --dir",
                    file.display()
                );
            }
            let nodes = new_nodes(&args, &dir)?;
            create_folder(&dir)?;
            write_new(&certificate, authority.certificate())?;
            write_new(&key, &authority.key())?;
            create(&authority, &nodes, args.days)?;
            let next = format!(
                "\nKeep {} secret, best on another machine: it can sign certificates for new servers.\n",
                key.display()
            );
            print_created(args.output, &dir, &nodes, &next)?;
        }
        TlsVerb::Add(args) => {
            let dir = absolute(&args.dir)?;
            let [certificate, key] = [AUTHORITY, AUTHORITY_KEY].map(|name| {
                let file = dir.join(name);
                tidings_text::text_file::read(&file).with_context(|| {
                    format!(
                        "cannot read {}; create an authority with `tidings tls init`, or name its directory \
                         with --dir",
                        file.display()
                    )
                })
            });
            let authority = Authority::from_pem(&certificate?, &key?)
                .with_context(|| format!("cannot use the authority in {}", dir.display()))?;
            let nodes = new_nodes(&args, &dir)?;
            create(&authority, &nodes, args.days)?;
            print_created(args.output, &dir, &nodes, "")?;
        }
        TlsVerb::Show(args) => {
            let all = args.files.iter().map(|file| show(file));
            let all = all.collect::<anyhow::Result<Vec<_>>>()?;
            args.output.print(&all, |_| render(&all))?;
        }
    }
    Ok(())
}

fn absolute(dir: &Path) -> anyhow::Result<PathBuf> {
    std::path::absolute(dir).with_context(|| format!("invalid directory {}", dir.display()))
}

/// Parses `NAME` or `NAME=HOST,HOST`. The name becomes that of a folder.
fn parse_node(text: &str) -> Result<Node, String> {
    let (name, hosts) = text.split_once('=').unwrap_or((text, ""));
    let is_valid = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    if name.is_empty() || name.starts_with(['.', '-']) || !name.chars().all(is_valid) {
        return Err("the name must consist of letters, digits, `-`, `_` and `.`".to_owned());
    }
    let hosts = hosts.split(',').filter(|host| !host.is_empty());
    let (name, hosts) = (name.to_owned(), Vec::from_iter(hosts.map(str::to_owned)));
    match hosts.iter().find(|host| !is_host(host)) {
        Some(host) => Err(format!(
            "{host:?} is neither a host name nor an IP address; ports do not belong in certificates"
        )),
        None => Ok(Node { name, hosts }),
    }
}

fn is_host(text: &str) -> bool {
    let is_valid = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.' | '*');
    text.parse::<std::net::IpAddr>().is_ok() || text.chars().all(is_valid)
}

/// The nodes of the command line. Checks that they have no files yet, so that the command creates all files or none.
fn new_nodes<'a>(args: &'a CreateArgs, dir: &Path) -> anyhow::Result<Vec<NodeFiles<'a>>> {
    let servers = args.nodes.servers.iter();
    let servers = servers.map(|node| (node, NodeRole::Server));
    let agents = args.nodes.agents.iter();
    let agents = agents.map(|node| (node, NodeRole::Agent));
    let mut nodes: Vec<NodeFiles<'a>> = Vec::new();
    for (node, role) in servers.chain(agents) {
        let folder = dir.join(&node.name);
        if nodes.iter().any(|other| other.node.name == node.name) {
            bail!("two nodes have the name {}", node.name);
        }
        ensure!(
            !folder.exists(),
            "{} exists already; move it away to create a new certificate for {}",
            folder.display(),
            node.name
        );
        nodes.push(NodeFiles { node, role, folder });
    }
    Ok(nodes)
}

fn create(authority: &Authority, nodes: &[NodeFiles<'_>], days: u32) -> anyhow::Result<()> {
    for NodeFiles { node, role, folder } in nodes {
        let names = names(node);
        let signed = authority.sign(*role, &node.name, &names, Validity::Days(days));
        let signed = signed.with_context(|| format!("cannot create files for {}", node.name))?;
        create_folder(folder)?;
        write_new(&folder.join(CERTIFICATE), &signed.certificate)?;
        write_new(&folder.join(KEY), &signed.key)?;
        write_new(&folder.join(AUTHORITY), authority.certificate())?;
    }
    Ok(())
}

/// All names in the certificate of a node.
fn names(node: &Node) -> Vec<String> {
    let mut names = vec![node.name.clone()];
    let others = node.hosts.iter().map(String::as_str).chain(LOCAL_NAMES);
    for name in others {
        if !names.iter().any(|known| known == name) {
            names.push(name.to_owned());
        }
    }
    names
}

fn create_folder(path: &Path) -> anyhow::Result<()> {
    let mut builder = DirBuilder::new();
    let created = builder.recursive(true).mode(0o700).create(path);
    created.with_context(|| format!("cannot create {}", path.display()))
}

fn write_new(path: &Path, text: &str) -> anyhow::Result<()> {
    let mut options = OpenOptions::new();
    let file = options.write(true).create_new(true).mode(0o600).open(path);
    file.and_then(|mut file| file.write_all(text.as_bytes()))
        .with_context(|| format!("cannot write {}", path.display()))
}

/// What was created, and how to use it.
fn print_created(
    output: OutputArgs,
    dir: &Path,
    nodes: &[NodeFiles<'_>],
    next: &str,
) -> anyhow::Result<()> {
    let folders = nodes.iter().map(|files| {
        json!({ "Name": files.node.name, "Role": role_name(files.role), "Folder": files.folder })
    });
    let created = json!({ "Authority": dir.join(AUTHORITY), "Nodes": folders.collect::<Vec<_>>() });
    output.print(&created, |_| describe(dir, nodes) + next)
}

fn role_name(role: NodeRole) -> &'static str {
    match role {
        NodeRole::Server => "server",
        NodeRole::Agent => "agent",
    }
}

fn describe(dir: &Path, nodes: &[NodeFiles<'_>]) -> String {
    let mut text = "Created the certificates.".to_owned();
    let host = |node: &Node| node.hosts.first().unwrap_or(&node.name).clone();
    let has_remote = nodes.iter().any(|it| !is_this_machine(&host(it.node)));
    // `dir` is a path on this machine, and often in a home directory.
    let node_dir = if has_remote {
        Path::new(DIR_DEFAULT)
    } else {
        dir
    };
    if has_remote {
        let _ = writeln!(
            text,
            " Create {DIR_DEFAULT} on each node, and copy its folder there:\n"
        );
        for NodeFiles { node, folder, .. } in nodes {
            let (from, host) = (shell_word(folder.display()), host(node));
            if !is_this_machine(&host) {
                let to = shell_word(format!("{host}:{DIR_DEFAULT}/"));
                let _ = writeln!(text, "  scp -rp {from} {to}");
            } else if dir != node_dir {
                let _ = writeln!(text, "  cp -rp {from} {DIR_DEFAULT}/");
            }
        }
    }
    text.push_str("\nThe user of the agent must own the files there. Add these settings, and restart the agent:\n");
    for role in [NodeRole::Server, NodeRole::Agent] {
        let mut same_role = nodes.iter().filter(|files| files.role == role);
        let Some(first) = same_role.next() else {
            continue;
        };
        text.push_str(&settings(first, node_dir));
        let names: Vec<&str> = same_role.map(|files| &*files.node.name).collect();
        if !names.is_empty() {
            let (first, names) = (&first.node.name, names.join(", "));
            let _ = writeln!(
                text,
                "\nThe other {}s ({names}) need the same with their name instead of {first}.",
                role_name(role)
            );
        }
    }
    let _ = writeln!(
        text,
        "\nServers then have https:// addresses. Give their clients a copy of {}:\n\n  tidings --addr \
         https://HOST:7480 --ca-cert {AUTHORITY} status",
        dir.join(AUTHORITY).display()
    );
    text
}

fn is_this_machine(host: &str) -> bool {
    let address = host.parse::<std::net::IpAddr>();
    host == "localhost" || address.is_ok_and(|address| address.is_loopback())
}

/// The settings of a node that has its folder in `node_dir`. Servers serve HTTPS; agents trust the authority as its clients.
fn settings(files: &NodeFiles<'_>, node_dir: &Path) -> String {
    let file = |name| node_dir.join(&files.node.name).join(name);
    let (cert, key, ca) = (file(CERTIFICATE), file(KEY), file(AUTHORITY));
    let peers = format!("tls_cert = {cert:?}\n  tls_key = {key:?}\n  tls_ca = {ca:?}\n");
    let (section, more) = match files.role {
        NodeRole::Server => (
            "http",
            format!("tls_cert = {cert:?}\n  tls_key = {key:?}\n"),
        ),
        NodeRole::Agent => ("relay", peers.clone()),
    };
    let name = &files.node.name;
    format!("\n  # {name}\n  [peers]\n  {peers}\n  [{section}]\n  {more}")
}

/// A certificate, as `tidings tls show` prints it.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct ShownCertificate {
    days_left: u64,
    file: String,
    names: Vec<String>,
    role: Option<&'static str>,
}

fn show(file: &Path) -> anyhow::Result<ShownCertificate> {
    let info = CertificateInfo::from_file(file)?;
    let role = info.role().map(role_name);
    let left = info.time_left(SystemTime::now());
    Ok(ShownCertificate {
        days_left: left.as_secs() / 86_400,
        file: file.to_string_lossy().into_owned(),
        names: info.names,
        role,
    })
}

fn render(all: &[ShownCertificate]) -> String {
    Table::of(all)
        .column("FILE", |it| &it.file)
        .optional("ROLE", |it| it.role)
        .column("DAYS LEFT", |it| it.days_left)
        .column("NAMES", |it| it.names.join(", "))
        .render()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use clap::Parser as _;
    use serde_json::Value;

    use super::*;

    #[derive(clap::Parser)]
    struct Line {
        #[command(subcommand)]
        verb: TlsVerb,
    }

    fn run_line(dir: &Path, line: &str) -> anyhow::Result<()> {
        let (verb, rest) = line.split_once(' ').unwrap();
        let start = ["tls", verb, "--dir", dir.to_str().unwrap()];
        run(Line::try_parse_from(start.into_iter().chain(rest.split(' ')))?.verb)
    }

    #[test]
    fn files_are_private_and_never_overwritten() {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path().join("tls");
        run_line(
            &dir,
            "init --server s1=10.0.0.1,s1.example --agent n1 --days 90",
        )
        .unwrap();
        for file in [
            "ca.pem",
            "ca-key.pem",
            "s1/cert.pem",
            "s1/key.pem",
            "n1/ca.pem",
        ] {
            let mode = std::fs::metadata(dir.join(file))
                .unwrap()
                .permissions()
                .mode();
            assert_eq!(mode & 0o777, 0o600, "{file}");
        }
        let shown = json!(show(&dir.join("s1/cert.pem")).unwrap());
        assert_eq!(
            (&shown["Role"], &shown["DaysLeft"]),
            (&json!("server"), &json!(89))
        );
        let names = [
            "s1",
            "10.0.0.1",
            "s1.example",
            "localhost",
            "127.0.0.1",
            "::1",
        ];
        assert_eq!(
            shown["Names"].as_array().unwrap()[..6],
            names.map(Value::from)
        );
        assert_eq!(show(&dir.join("n1/cert.pem")).unwrap().role, Some("agent"));

        let before = std::fs::read(dir.join("s1/key.pem")).unwrap();
        for (line, reason) in [
            ("init --server s2", "tidings tls add"),
            ("add --agent n2 --server s1", "move it away"),
            ("add --agent n2 --server n2", "two nodes"),
        ] {
            let error = run_line(&dir, line).unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
        }
        assert!(!dir.join("n2").exists());
        run_line(&dir, "add --agent n2").unwrap();
        assert_eq!(std::fs::read(dir.join("s1/key.pem")).unwrap(), before);
        let authority = |node: &str| std::fs::read(dir.join(node).join("ca.pem")).unwrap();
        assert_eq!(authority("n2"), authority("s1"));
    }

    #[test]
    fn invalid_nodes_are_rejected() {
        for text in [
            "",
            "=10.0.0.1",
            "../s1",
            ".s1",
            "s1/a",
            "s1=10.0.0.1:7480",
            "s1=b\u{fc}cher",
        ] {
            assert!(parse_node(text).is_err(), "{text}");
        }
        let node = parse_node("s1=fd00::1,*.example").unwrap();
        assert_eq!(node.hosts, ["fd00::1", "*.example"]);
    }

    #[test]
    fn output_names_what_to_copy_and_the_settings() {
        let node = parse_node("s1=10.0.0.1").unwrap();
        let files = NodeFiles {
            node: &node,
            role: NodeRole::Server,
            folder: PathBuf::from("/t/s1"),
        };
        let other = parse_node("s2").unwrap();
        let others = NodeFiles {
            node: &other,
            role: NodeRole::Server,
            folder: PathBuf::from("/t/s2"),
        };
        let text = describe(Path::new("/t"), &[files, others]);
        for expected in [
            "scp -rp /t/s1 10.0.0.1:/etc/tidings/tls/\n",
            "scp -rp /t/s2 s2:/etc/tidings/tls/\n",
            "  [peers]\n  tls_cert = \"/etc/tidings/tls/s1/cert.pem\"\n",
            "(s2) need the same with their name instead of s1",
            "a copy of /t/ca.pem",
        ] {
            assert!(text.contains(expected), "{expected}:\n{text}");
        }
        let here = parse_node("laptop=127.0.0.1").unwrap();
        let files = NodeFiles {
            node: &here,
            role: NodeRole::Server,
            folder: PathBuf::from("/t/laptop"),
        };
        let mut nodes = vec![files];
        let text = describe(Path::new("/t"), &nodes);
        assert!(
            !text.contains("cp ") && text.contains("/t/laptop/cert.pem"),
            "{text}"
        );
        nodes.push(NodeFiles {
            node: &other,
            role: NodeRole::Server,
            folder: PathBuf::from("/t/s2"),
        });
        let text = describe(Path::new("/t"), &nodes);
        assert!(
            text.contains("  cp -rp /t/laptop /etc/tidings/tls/\n"),
            "{text}"
        );
    }
}
