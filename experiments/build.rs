//! Tells the program which commit it was built from, and whether it is a release build.

use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    let commit = packaged_commit()
        .or_else(checked_out_commit)
        .unwrap_or_default();
    println!("cargo:rustc-env=TIDEMARK_COMMIT={commit}");
    // Cargo says `release` for every profile that inherits from that one, such as `dist`, and `debug` for all others.
    let profile = std::env::var("PROFILE").expect("cargo sets it for build scripts");
    println!("cargo:rustc-env=TIDEMARK_PROFILE={profile}");
}

/// The commit that `cargo package` noted.
fn packaged_commit() -> Option<String> {
    let vcs_info = std::fs::read_to_string(".cargo_vcs_info.json").ok()?;
    let (_, rest) = vcs_info.split_once("\"sha1\"")?;
    rest.split('"').nth(1).map(str::to_owned)
}

/// The commit that is checked out, if the sources are in a git repository. Also tells Cargo to run this script again when that commit
/// changes.
fn checked_out_commit() -> Option<String> {
    // If git does not track this file, the sources were unpacked inside some other repository, whose commit would be wrong.
    git(&["ls-files", "--error-unmatch", "build.rs"])?;
    // Cargo would run this script for every build if it watched a file that does not exist.
    for name in ["HEAD", "logs/HEAD", "refs/heads", "reftable"] {
        let path = git(&["rev-parse", "--git-path", name])?;
        if Path::new(&path).exists() {
            println!("cargo:rerun-if-changed={path}");
        }
    }
    git(&["rev-parse", "HEAD"])
}

/// Runs git and returns what it prints; `None` if it fails or is not installed.
fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    let text = String::from_utf8_lossy(&output.stdout);
    output.status.success().then(|| text.trim().to_owned())
}
