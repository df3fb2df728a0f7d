//! `tidings config check`: validates a configuration and prints it.

use anyhow::Context as _;
use serde_json::{Map, Value, json};
use tidings_agent::{
    LoadedConfig, check_archive, check_certificates, check_secret_files, configured_token,
};
use tidings_bucket::Location;

use crate::agents::agent::AgentArgs;
use crate::terminal::output::OutputArgs;

/// The arguments of `tidings config check`: those of the agent.
#[derive(Clone, Debug, clap::Args)]
pub struct ConfigCheckArgs {
    /// The agent's arguments, which override the files and the environment.
    #[command(flatten)]
    pub agent: AgentArgs,
    /// Print only warnings and errors
    #[arg(long)]
    pub quiet: bool,
    #[command(flatten)]
    pub output: OutputArgs,
}

/// Prints the effective configuration as TOML or JSON, with the source of each value. Also checks that the certificates
/// and the files with secrets are usable, but does not print the secrets.
///
/// # Errors
///
/// If the configuration is invalid.
pub fn run(args: ConfigCheckArgs) -> anyhow::Result<()> {
    let loaded = args.agent.layers().load()?;
    args.agent.demo.demo(&loaded)?;
    let mut warnings = loaded.warnings.clone();
    let token = configured_token(&loaded.config.http);
    if let Some(file) = token.context("cannot use the token of http.token_file")? {
        warnings.extend(file.warning);
    }
    warnings.extend(check_secret_files(&loaded.config)?);
    warnings.extend(check_certificates(&loaded.config)?);
    warnings.extend(check_archive(&loaded.config).context("cannot use the archive")?);
    let mut printed = Ok(());
    if !args.quiet {
        let response = json!({ "Settings": settings(&loaded)? });
        printed = args.output.print(&response, |_| loaded.explain());
        if has_unchecked_archive(&loaded) {
            eprintln!(
                "note: this command sends no request to the archive; `tidings archive list --config …` does"
            );
        }
    }
    // After the settings, which fill several screens.
    for warning in warnings {
        eprintln!("warning: {warning}");
    }
    printed
}

/// Whether the archive is a bucket. Only a directory is listed by the check.
fn has_unchecked_archive(loaded: &LoadedConfig) -> bool {
    let location = loaded.config.archive.url.as_ref();
    location.is_some_and(|it| !matches!(it, Location::Directory(_)))
}

/// Each setting with its value and the source of that. The value is null if it is secret or cannot be configured.
fn settings(loaded: &LoadedConfig) -> anyhow::Result<Map<String, Value>> {
    let explained = loaded.explain();
    let mut settings = Map::new();
    let mut section = "";
    for line in explained.lines().filter(|line| !line.is_empty()) {
        if let Some(name) = line.strip_prefix('[') {
            section = name.trim_end_matches(']');
            continue;
        }
        let values: Map<String, Value> = match line.strip_prefix("# ") {
            Some(hidden) => {
                let key = hidden.split(':').next().unwrap_or_default();
                Map::from_iter([(key.to_owned(), Value::Null)])
            }
            None => toml::from_str(line).with_context(|| format!("cannot read {line}"))?,
        };
        for (key, value) in values {
            let name = format!("{section}.{key}");
            let source = loaded.origin(&name).to_string();
            settings.insert(name, json!({ "Value": value, "Source": source }));
        }
    }
    Ok(settings)
}

#[cfg(test)]
mod tests {
    use tidings_agent::Layers;

    use super::*;

    #[test]
    fn only_a_bucket_stays_unchecked() {
        for (url, expected) in [
            ("off", false),
            ("file:///archive", false),
            ("s3://archive", true),
        ] {
            let layers = Layers::new()
                .dev(true)
                .flag("--flag", "archive.url", url.to_owned());
            assert_eq!(
                has_unchecked_archive(&layers.load().unwrap()),
                expected,
                "{url}"
            );
        }
    }

    #[test]
    fn json_has_each_setting_with_its_source() {
        let loaded = Layers::new()
            .dev(true)
            .flag("--node", "node.name", "n1".to_owned())
            .load()
            .unwrap();
        let settings = settings(&loaded).unwrap();
        assert_eq!(
            settings["node.name"],
            json!({ "Value": "n1", "Source": "flag --node" })
        );
        assert_eq!(settings["node.data_dir"]["Value"], Value::Null);
        assert_eq!(settings["http.address"]["Value"], "127.0.0.1:7480");
        assert!(settings.len() > 50, "{}", settings.len());
    }
}
