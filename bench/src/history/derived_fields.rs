//! Exports what rules derive from each event, so that the peers can store it in columns.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};

use crate::agent::get_text;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Page {
    to: u64,
    frames: Vec<Frame>,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Frame {
    index: u64,
    events: Vec<Event>,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Event {
    summary: Summary,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(rename_all = "PascalCase", default)]
struct Summary {
    severity: String,
    subject: String,
    node: String,
    change: bool,
}

/// Writes a line for each frame up to `newest`, with only the summaries of its events.
pub fn export(address: SocketAddr, newest: u64, path: &Path) -> Result<()> {
    let mut file = BufWriter::new(File::create(path)?);
    let mut after = 0;
    while after < newest {
        let target = format!("/v1/history?namespace=*&summary=true&limit=1000&after={after}");
        let page: Page = serde_json::from_str(&get_text(address, &target)?)?;
        for frame in page.frames {
            serde_json::to_writer(&mut file, &frame)?;
            file.write_all(b"\n")?;
        }
        ensure!(page.to > after, "a page has searched no frame");
        after = page.to;
    }
    Ok(file.flush()?)
}
