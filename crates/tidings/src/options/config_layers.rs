//! The configuration of an agent, for the verbs that read it.

use std::path::PathBuf;

use tidings_agent::Layers;

/// The configuration in these files, and in the environment.
pub fn config_layers(paths: &[PathBuf]) -> Layers {
    let layers = paths.iter().fold(Layers::new(), Layers::path);
    layers.environment(std::env::vars_os().filter_map(|(name, value)| {
        // No setting has a name or value that is not UTF-8.
        Some((name.into_string().ok()?, value.into_string().ok()?))
    }))
}
