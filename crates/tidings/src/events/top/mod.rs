//! `tidings top`: shows live events, rates, members, servers and deliveries on a terminal.
//!
//! ```text
//!  keys ──────────────▶ ┌───────┐ ── draw ─────────▶ terminal
//!                       │ Model │
//!  agent ── Updates ──▶ └───────┘ ── PollRequest ──▶ polling ──▶ agent
//! ```

mod draw;
mod ellipsis;
mod events;
mod model;
mod palette;
mod polling;
mod rates;
mod screen;
mod views;

use std::io::{self, IsTerminal as _};

use anyhow::{Context as _, bail};
use clap::Args;
use ratatui::crossterm::event::Event;
use tidings_client::Client;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, watch};

use self::model::{Model, Next};
use self::polling::PollRequest;
use self::screen::Screen;
use crate::failure::UsageError;
use crate::options::selection::ContentArgs;
use crate::process::interrupt::Interrupt;
use crate::terminal::local_time;

/// Updates that can wait while the screen is drawn.
const UPDATES_MAX: usize = 16;

/// The arguments of `tidings top`.
#[derive(Args, Debug)]
pub struct TopArgs {
    /// Show only this topic, or only this key of it (repeatable) [default: all topics]
    #[arg(long = "topic", value_name = "TOPIC[:KEY]")]
    pub topics: Vec<String>,
    #[command(flatten)]
    pub content: ContentArgs,
}

pub async fn run(args: TopArgs, client: Client) -> anyhow::Result<()> {
    if !io::stdin().is_terminal() || !io::stdout().is_terminal() {
        let sentence = "`tidings top` needs a terminal; for files and pipes, use `tidings stream` and `tidings status`";
        bail!(UsageError::new(sentence));
    }
    // This reports a wrong address or token like the other verbs do, before the screen is taken over.
    client
        .status()
        .await
        .context("cannot connect to the agent")?;
    let namespace = client.config().namespace.clone();
    let mut selection = args.content.into_selection(args.topics);
    selection.namespace = Some(namespace.unwrap_or_else(|| "*".to_owned()));
    let mut model = Model::new(client.address(), selection);
    model.zone = Some(local_time::zone());
    let (request, requests) = watch::channel(PollRequest::of(&model));
    let (sender, mut updates) = mpsc::channel(UPDATES_MAX);
    polling::start_polling(&client, &requests, &sender);

    let mut interrupt = Interrupt::install()?;
    let mut hangup = signal(SignalKind::hangup()).context("cannot install signal handlers")?;
    let mut screen = Screen::open().context("cannot draw on this terminal")?;
    let mut inputs = screen::inputs();
    loop {
        let drawn = screen.draw(|frame| draw::draw(&model, frame));
        drawn.context("cannot draw on this terminal")?;
        tokio::select! {
            () = interrupt.wait() => break,
            _ = hangup.recv() => break,
            input = inputs.recv() => match input {
                // The terminal was closed.
                None => break,
                Some(Event::Key(key)) if key.is_press() && model.handle_key(key) == Next::Quit => break,
                Some(_) => {}
            },
            Some(update) = updates.recv() => model.apply(update),
        }
        // Apply all pending updates before drawing again.
        while let Ok(update) = updates.try_recv() {
            model.apply(update);
        }
        request.send_replace(PollRequest::of(&model));
    }
    Ok(())
}
