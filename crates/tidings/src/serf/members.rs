//! `members`: lists the members of the pool with their status.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::process::ExitCode;

use anyhow::Context as _;
use clap::Args;
use serde::Serialize;
use tidings_serf_rpc::wire::{Member, MemberFilter};

use crate::serf::format::FormatArgs;
use crate::serf::rpc::{FailedAction, RpcArgs};
use crate::serf::tags::parse_tags;
use crate::serf::text::{Printable, columns, foreign, print_line, texts};

/// The arguments of `members`.
#[derive(Args, Debug)]
pub struct MembersArgs {
    /// Also show the protocol versions of each member
    #[arg(long)]
    pub detailed: bool,
    /// Show only members whose name matches this regular expression as a whole
    #[arg(long, value_name = "REGEXP")]
    pub name: Option<String>,
    /// Show only members whose status matches; it is alive, leaving, left or failed
    #[arg(long, value_name = "REGEXP")]
    pub status: Option<String>,
    /// Show only members whose tag matches as a whole (repeatable)
    #[arg(long, value_name = "KEY=REGEXP")]
    pub tag: Vec<String>,
    /// Deprecated: use --tag role=REGEXP
    #[arg(long, value_name = "REGEXP")]
    pub role: Option<String>,
    #[command(flatten)]
    pub format: FormatArgs,
    #[command(flatten)]
    pub rpc: RpcArgs,
}

pub async fn run(mut args: MembersArgs) -> anyhow::Result<ExitCode> {
    if let Some(role) = args.role.filter(|role| !role.is_empty()) {
        print_line("Deprecation warning: 'Role' has been replaced with 'Tags'")?;
        args.tag.push(format!("role={role}"));
    }
    let filter = MemberFilter {
        tags: parse_tags(&args.tag)?,
        status: args.status.unwrap_or_default().into(),
        name: args.name.unwrap_or_default().into(),
    };
    let client = args.rpc.connect().await?;
    let members = client.members_filtered(filter).await;
    let mut members = members.context(FailedAction("retrieving members"))?;
    // Serf's agents return them in random order.
    members.sort_by(|a, b| a.name.cmp(&b.name));
    let list = MemberList {
        members: (!members.is_empty()).then(|| members.iter().map(MemberRow::from).collect()),
        is_detailed: args.detailed,
    };
    print_line(list.in_format(&args.format.format)?)?;
    Ok(ExitCode::SUCCESS)
}

#[derive(Serialize)]
struct MemberList {
    members: Option<Vec<MemberRow>>,
    #[serde(skip)]
    is_detailed: bool,
}

/// A member with the fields of Serf's JSON output, in the same order.
#[derive(Serialize)]
pub struct MemberRow {
    name: String,
    addr: String,
    port: u16,
    tags: BTreeMap<String, String>,
    status: String,
    protocol: Protocol,
}

#[derive(Serialize)]
struct Protocol {
    max: u8,
    min: u8,
    version: u8,
}

impl From<&Member> for MemberRow {
    fn from(member: &Member) -> MemberRow {
        let port = member.port;
        MemberRow {
            name: member.name.to_string(),
            addr: match member.addr {
                Some(address) => SocketAddr::new(address, port).to_string(),
                None => format!(":{port}"),
            },
            port,
            tags: texts(&member.tags.0),
            status: member.status.to_string(),
            protocol: Protocol {
                max: member.versions.delegate_max,
                min: member.versions.delegate_min,
                version: member.versions.delegate_current,
            },
        }
    }
}

impl Printable for MemberList {
    fn text(&self) -> String {
        let row = |member: &MemberRow| {
            let tag = |(key, value): (&String, &String)| format!("{key}={value}");
            let tags: Vec<String> = member.tags.iter().map(tag).collect();
            let tags = tags.join(",");
            let cells = [&member.name, &member.addr, &member.status, &tags];
            let mut row: Vec<String> = cells.map(|cell| foreign(cell).trim().to_owned()).into();
            if self.is_detailed {
                let Protocol { max, min, version } = member.protocol;
                row.push(format!("Protocol Version: {version}"));
                row.push(format!("Available Protocol Range: [{min}, {max}]"));
            }
            row
        };
        let members = self.members.as_deref().unwrap_or_default();
        columns(&members.iter().map(row).collect::<Vec<_>>())
    }
}
