//! Asks for confirmation before a command that cannot be undone.

use std::io::{self, IsTerminal as _, Write as _};

use anyhow::{Context as _, bail};

use crate::failure::UsageError;
use crate::terminal::printable::printable;

/// Asks the user on the terminal. Scripts must pass `--yes` instead; `without_terminal` is the error that says so.
pub async fn confirm(question: &str, without_terminal: &str) -> anyhow::Result<()> {
    if !io::stdin().is_terminal() || !io::stderr().is_terminal() {
        bail!(UsageError::new(without_terminal));
    }
    eprint!("{} [y/N] ", printable_lines(question));
    io::stderr()
        .flush()
        .context("cannot ask for confirmation")?;
    // Reading blocks, and must not delay the reaction to Ctrl-C.
    let reading = tokio::task::spawn_blocking(|| {
        let mut answer = String::new();
        io::stdin().read_line(&mut answer).map(|_| answer)
    });
    let answer = reading.await.context("cannot read the answer")?;
    let answer = answer.context("cannot read the answer")?;
    match answer.trim() {
        "y" | "Y" | "yes" => Ok(()),
        _ => Err(anyhow::anyhow!("canceled; nothing was changed")),
    }
}

fn printable_lines(text: &str) -> String {
    let lines: Vec<_> = text.lines().map(printable).collect();
    lines.join("\n")
}
