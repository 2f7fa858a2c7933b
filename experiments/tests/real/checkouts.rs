//! The project builds with common settings of Git and Cargo: `core.autocrlf=true`, and sccache as the compiler's wrapper.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use serde_json::Value;
use std::fs;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;
use tidemark_test_support::cargo::cargo_in;
use tidemark_test_support::missing::{is_installed, skipped};
use tidemark_test_support::ports::ReservedAddress;

/// If this fails, a clone with `core.autocrlf=true` has other files than any other clone, and its scripts do not run.
#[test]
fn a_checkout_with_autocrlf_has_the_same_files() {
    if !Path::new(WORKSPACE).join(".git").exists() {
        return skipped("the sources are not in a Git repository");
    }
    let [converted, plain] = ["core.autocrlf=true", "core.autocrlf=false"].map(|setting| {
        let checkout = TempDir::new().unwrap();
        let mut git = Command::new("git");
        git.args(["-C", WORKSPACE, "-c", setting, "checkout-index", "--all"]);
        succeed(git.arg(format!("--prefix={}/", checkout.path().display())));
        checkout
    });
    assert!(converted.path().join(".cargo/unoptimized-tests").exists());
    let mut diff = Command::new("diff");
    diff.args(["--recursive", "--brief", "--no-dereference"]);
    succeed(diff.args([converted.path(), plain.path()]));
}

/// If this fails, the project's settings for Cargo stop every build with `RUSTC_WRAPPER=sccache`, or bypass the cache.
#[test]
fn cargo_compiles_through_sccache() {
    if !is_installed("sccache") {
        return;
    }
    let folder = TempDir::new().unwrap();
    let path = |name: &str| folder.path().join(name);
    std::os::unix::fs::symlink(format!("{WORKSPACE}/.cargo"), path(".cargo")).unwrap();
    fs::write(path("Cargo.toml"), MANIFEST).unwrap();
    fs::write(path("lib.rs"), "").unwrap();
    fs::write(path("sccache.toml"), "").unwrap();

    // The test has its own server and cache, so that it leaves those of the user alone.
    let [address, _] = ReservedAddress::pair();
    let settings = [
        ("SCCACHE_SERVER_PORT", address.port().to_string().into()),
        ("SCCACHE_DIR", path("cache").into_os_string()),
        ("SCCACHE_CONF", path("sccache.toml").into_os_string()),
    ];
    let sccache = |arguments: &[&str]| {
        let mut sccache = Command::new("sccache");
        succeed(sccache.args(arguments).envs(settings.clone()))
    };
    sccache(&["--start-server"]);
    let mut cargo = cargo_in(folder.path());
    cargo.env("RUSTC_WRAPPER", "sccache").envs(settings.clone());
    let build = cargo.args(["test", "--no-run"]).output().unwrap();
    let statistics = sccache(&["--show-stats", "--stats-format=json"]);
    sccache(&["--stop-server"]);

    assert!(build.status.success(), "{build:?}");
    let statistics: Value = serde_json::from_slice(&statistics).unwrap();
    let requests = statistics["stats"]["compile_requests"].as_u64().unwrap();
    assert!(requests > 0, "{statistics:#}");
}

/// Runs a command that must succeed, and returns what it prints.
#[track_caller]
fn succeed(command: &mut Command) -> Vec<u8> {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    output.stdout
}

const WORKSPACE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
const MANIFEST: &str = r#"
package = { name = "empty", edition = "2024" }
lib.path = "lib.rs"
workspace = {}
"#;
