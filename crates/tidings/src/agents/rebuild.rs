//! `tidings rebuild`: moves the files of a damaged server aside, so that it copies its data from the others.

use std::path::PathBuf;

use anyhow::Context as _;
use clap::Args;
use serde_json::json;
use tidings_raft::SetAside;

use crate::agents::file_owner::return_files_to_owner;
use crate::terminal::output::OutputArgs;

/// The arguments of `tidings rebuild`.
#[derive(Args, Debug)]
pub struct RebuildArgs {
    /// Data directory of the server; its agent must be stopped
    #[arg(long, value_name = "DIR")]
    pub data_dir: PathBuf,
    #[command(flatten)]
    pub output: OutputArgs,
}

pub fn run(args: &RebuildArgs) -> anyhow::Result<()> {
    let aside = tidings_raft::set_aside(&args.data_dir)
        .with_context(|| format!("cannot rebuild {}", args.data_dir.display()))?;
    return_files_to_owner(&args.data_dir)?;
    let response = json!({
        "Folder": aside.folder,
        "Moved": aside.moved,
        "Server": aside.node.map(|id| id.to_string()),
    });
    args.output.print(&response, |_| render(&aside))
}

fn render(aside: &SetAside) -> String {
    let (moved, folder) = (aside.moved.join(", "), aside.folder.display());
    let replaced = match aside.node {
        Some(node) => format!("the server will replace server {node} at its next start"),
        None => "the old id of this server is unknown: once the server is back, remove its old entry with `tidings server remove NAME`".to_owned(),
    };
    let next = "next: start the agent as before, with --server and --join HOST:7481 of another server; once `tidings server list` shows that it has caught up, delete that folder";
    format!("moved {moved} to {folder}\n{replaced}\n{next}\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_names_the_folder_and_the_next_steps() {
        let aside = SetAside {
            folder: PathBuf::from("d/damaged-7"),
            moved: vec!["history", "node"],
            node: Some(9),
        };
        let text = render(&aside);
        assert!(
            text.contains("moved history, node to d/damaged-7"),
            "{text}"
        );
        assert!(text.contains("replace server 9"), "{text}");
        assert!(text.contains("--join HOST:7481"), "{text}");
        let text = render(&SetAside {
            node: None,
            ..aside
        });
        assert!(text.contains("tidings server remove NAME"), "{text}");
    }
}
