//! The program as cargo's compiler, in a package of its own.

use std::fs;
use std::process::Command;

use anyhow::Result;

/// What cargo prints in two builds of this library. The second one compiles nothing.
fn build_twice(library: &str) -> Result<[String; 2]> {
    let folder = tempfile::tempdir()?;
    let manifest = "package = { name = 'a', edition = '2024' }\nlib.path = 'a.rs'\n[workspace]";
    fs::write(folder.path().join("Cargo.toml"), manifest)?;
    fs::write(folder.path().join("a.rs"), library)?;
    let build = || -> Result<String> {
        let output = Command::new(env!("CARGO"))
            .args(["build", "--quiet", "--offline", "--target-dir", "target"])
            .current_dir(folder.path())
            .env("RUSTC_WORKSPACE_WRAPPER", env!("CARGO_BIN_EXE_xtask"))
            .output()?;
        let printed = String::from_utf8(output.stderr)?;
        assert!(output.status.success(), "{printed}");
        Ok(printed)
    };
    Ok([build()?, build()?])
}

#[test]
#[ignore = "not quick"]
fn every_build_has_the_warnings_of_clippy_and_rustdoc() -> Result<()> {
    let library =
        "/// See [`absent`].\nfn private() -> u8 { return 1; }\npub fn a() -> u8 { private() }";
    for printed in build_twice(library)? {
        assert!(printed.contains("clippy::needless_return"), "{printed}");
        assert!(printed.contains("unresolved link to `absent`"), "{printed}");
    }
    Ok(())
}

#[test]
#[ignore = "not quick"]
fn clean_crate_has_no_warnings() -> Result<()> {
    assert_eq!(build_twice("/// See [`a`].\npub fn a() {}")?, ["", ""]);
    Ok(())
}

#[test]
#[ignore = "not quick"]
fn wrapper_without_linters_reuses_a_plain_build_and_leaves_tests_unoptimised() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let manifest = "package = { name = 'a', edition = '2024' }\nlib.path = 'a.rs'\n\
        profile.dev.opt-level = 1\n[workspace]";
    fs::write(folder.path().join("Cargo.toml"), manifest)?;
    fs::write(
        folder.path().join("a.rs"),
        "#[test] fn a() { empty_function() }\n#[cfg(test)] #[inline] fn empty_function() {}",
    )?;
    let cargo = |arguments: &str, wrapper: &str| -> Result<String> {
        let output = Command::new(env!("CARGO"))
            .args(arguments.split(' '))
            .args(["--offline", "--target-dir", "target"])
            .current_dir(folder.path())
            .env_remove("RUSTC_WORKSPACE_WRAPPER")
            .env("RUSTC_WRAPPER", wrapper)
            .output()?;
        let printed = String::from_utf8(output.stderr)?;
        assert!(output.status.success(), "{printed}");
        Ok(printed)
    };
    let wrapper = env!("CARGO_BIN_EXE_xtask");
    assert!(cargo("build", "")?.contains("Compiling"));
    assert!(!cargo("build", wrapper)?.contains("Compiling"));

    // Cargo prints `Executable unittests a.rs (PATH)`. An optimised program has no symbol for the empty function.
    let printed = cargo("test --no-run", wrapper)?;
    let path = printed.rsplit(['(', ')']).nth(1).unwrap_or_default();
    let program = fs::read(folder.path().join(path))?;
    assert!(program.windows(14).any(|it| it == b"empty_function"));
    Ok(())
}
