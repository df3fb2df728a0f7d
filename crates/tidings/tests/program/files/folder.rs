//! A temporary directory in which a test writes files and runs commands.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use tempfile::TempDir;

use crate::real_agent::{Agent, eventually, output, tidings};

pub struct Folder(TempDir);

impl Folder {
    pub fn new() -> Folder {
        Folder(tempfile::tempdir().unwrap())
    }

    pub fn path(&self, name: &str) -> String {
        self.0.path().join(name).to_str().unwrap().to_owned()
    }

    /// Writes a file that only its owner can read, and returns its path.
    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) -> String {
        let path = self.path(name);
        fs::write(&path, content).unwrap();
        fs::set_permissions(&path, Permissions::from_mode(0o600)).unwrap();
        path
    }

    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    /// Copies a file that `openssl` has created, see `from-openssl/create.sh`.
    pub fn copy_from_openssl(&self, name: &str) {
        let fixtures =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/program/files/from-openssl");
        self.write(name, fs::read(fixtures.join(name)).expect(name));
    }

    /// Adds `NAME.pem` and `NAME.key` for `NAME.example` and 127.0.0.1.
    pub fn self_signed(&self, name: &str) {
        for end in ["pem", "key"] {
            self.copy_from_openssl(&format!("{name}.{end}"));
        }
    }

    /// Copies the certificate and the key `from` to `to`.
    pub fn install(&self, from: &str, to: &str) {
        for end in ["pem", "key"] {
            self.write(&format!("{to}.{end}"), self.read(&format!("{from}.{end}")));
        }
    }

    /// Writes `NAME.toml`, in which `$/` stands for this directory.
    pub fn configure(&self, name: &str, config: &str) -> String {
        self.write(
            &format!("{name}.toml"),
            config.replace("$/", &self.path("")),
        )
    }

    /// Starts an agent with this configuration, see [`configure`](Folder::configure).
    pub fn agent(&self, name: &str, config: &str, flags: &[&str]) -> Agent {
        let config = self.configure(name, config);
        let flags = [&["--http", "127.0.0.1:0", "--config", &config], flags].concat();
        Agent::spawn(&self.0.path().join(name), &flags).unwrap()
    }

    /// Runs `tidings` with the words of `line`. Returns its output, or its error output if it fails.
    pub fn run(&self, line: &str) -> Result<String, String> {
        let ended = output(tidings().args(line.split(' ')).current_dir(&self.0));
        match ended.status.success() {
            true => Ok(String::from_utf8(ended.stdout).unwrap()),
            false => Err(String::from_utf8(ended.stderr).unwrap()),
        }
    }

    /// Runs `tidings` until it succeeds, and returns its output.
    pub fn run_until_ok(&self, line: &str) -> String {
        eventually(line, || self.run(line).ok())
    }

    /// Runs `tidings`, which must fail and name the cause.
    pub fn assert_refused(&self, line: &str, cause: &str) {
        let error = self.run(line).expect_err(line);
        assert!(error.contains(cause), "{line}: {error}");
    }
}

/// Waits until the log of an agent contains a text, and returns the log.
pub fn await_log(agent: &Agent, text: &str) -> String {
    eventually(text, || Some(agent.log()).filter(|log| log.contains(text)))
}
