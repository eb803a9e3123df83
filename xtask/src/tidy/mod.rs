//! The repository's rules that rustfmt and Clippy do not check.
//!
//! Each rule is a function from text to findings, so that its tests need no repository. This module reads the inputs:
//! the tracked and new files (`git ls-files`) and `cargo metadata`.

mod files;
mod layers;
mod length;
mod services;
mod source;

use std::path::Path;
use std::process::Command;

use serde_json::Value;

/// Prints every finding; true if there is none.
pub(crate) fn report(root: &Path) -> bool {
    println!("-- tidy");
    let findings = match collect(root) {
        Ok(findings) => findings,
        Err(reason) => vec![reason],
    };
    for finding in &findings {
        println!("tidy: {finding}");
    }
    findings.is_empty()
}

fn collect(root: &Path) -> Result<Vec<String>, String> {
    let paths = tracked(root)?;
    let mut findings = Vec::new();
    for path in &paths {
        // Deleted in the working tree but not yet in the index.
        let Ok(bytes) = std::fs::read(root.join(path)) else {
            continue;
        };
        let Ok(text) = std::str::from_utf8(&bytes) else {
            findings.extend(files::check_binary(path, bytes.len()));
            continue;
        };
        findings.extend(services::check_source(path, text));
        findings.extend(length::check(path, text));
        findings.extend(files::check(
            path,
            text,
            files::executable(&root.join(path)),
        ));
    }

    let metadata = metadata(root)?;
    findings.extend(layers::check(&metadata));
    findings.extend(services::check_gateway(&metadata));
    Ok(findings)
}

/// The paths that are tracked or that `git add .` would add, relative to the repository. `generated/` directories are
/// omitted.
fn tracked(root: &Path) -> Result<Vec<String>, String> {
    let listing = [
        "ls-files",
        "-z",
        "--cached",
        "--others",
        "--exclude-standard",
    ];
    let bytes = output(
        Command::new("git").args(listing).current_dir(root),
        "git ls-files",
    )?;
    let text = String::from_utf8(bytes).map_err(|_| "a file name is not UTF-8".to_owned())?;
    let mut paths: Vec<String> = text
        .split('\0')
        .filter(|path| !path.is_empty() && !path.contains("/generated/"))
        .map(str::to_owned)
        .collect();
    paths.sort();
    paths.dedup();
    Ok(paths)
}

fn metadata(root: &Path) -> Result<Value, String> {
    let arguments = ["metadata", "--format-version", "1", "--locked"];
    let bytes = output(
        crate::steps::cargo().args(arguments).current_dir(root),
        "cargo metadata --locked (is Cargo.lock committed with the manifest?)",
    )?;
    serde_json::from_slice(&bytes).map_err(|error| format!("cargo metadata: {error}"))
}

fn output(command: &mut Command, name: &str) -> Result<Vec<u8>, String> {
    let output = command
        .output()
        .map_err(|error| format!("{name}: {error}"))?;
    if output.status.success() {
        Ok(output.stdout)
    } else {
        Err(format!(
            "{name}: {}",
            String::from_utf8_lossy(&output.stderr).trim()
        ))
    }
}
