//! The Rust client, for the tests that all clients share: see `client-drivers/README.md`.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use serde_json::json;
use tidings_client::{Client, Emitter, From, StreamRequest, Transaction};
use tokio::runtime::Builder;

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().collect();
    let [_, verb, topic] = &arguments[..] else {
        bail!("usage: rust-driver VERB TOPIC");
    };
    let runtime = Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()?;
    let client = Client::from_env()?;
    match verb.as_str() {
        "follow" => return runtime.block_on(follow(&client, topic, From::Beginning)),
        "follow-new" => return runtime.block_on(follow(&client, topic, From::Now)),
        _ => {}
    }
    let mut emitter = Emitter::new(Emitter::socket_from_env(), Duration::from_secs(30));
    for key in std::io::stdin().lines() {
        let key = key?;
        let event = json!({"Topic": topic, "Type": "Told", "Key": key});
        let transaction = Transaction::from_json(&event.to_string(), None)?;
        match verb.as_str() {
            "publish" => _ = runtime.block_on(client.publish(&transaction))?,
            "emit" => _ = runtime.block_on(emitter.emit(&transaction))?,
            "get" => {
                _ = runtime
                    .block_on(client.state_get(topic, &key, None))?
                    .context("no entry")?
            }
            _ => bail!("unknown verb {verb}"),
        }
        println!("{key}");
    }
    Ok(())
}

async fn follow(client: &Client, topic: &str, from: From) -> Result<()> {
    let mut stream = client.stream(StreamRequest {
        topics: vec![topic.to_owned()],
        from,
        ..StreamRequest::default()
    });
    while let Some(frame) = stream.next_frame().await {
        println!("{}", serde_json::to_string(&frame?)?);
    }
    Ok(())
}
