//! Extracts the first program of the Rust client's README, which `src/bin/rust-readme.rs` includes.

use std::error::Error;
use std::path::Path;
use std::{env, fs};

const README: &str = "../crates/http/client/README.md";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={README}");
    let text = fs::read_to_string(README)?;
    let lines = text.lines().skip_while(|line| !line.starts_with("```rust"));
    let program: Vec<&str> = lines.skip(1).take_while(|line| *line != "```").collect();
    let folder = env::var("OUT_DIR")?;
    fs::write(Path::new(&folder).join("readme.rs"), program.join("\n"))?;
    Ok(())
}
