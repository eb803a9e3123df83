//! `verify` and `fix`: run their steps in order, and print each result and a summary.
//!
//! Every step runs even if an earlier one failed, so that one run reports all problems.

use std::path::Path;
use std::process::{Command, Stdio};

use crate::tidy;

/// The separate workspaces: the Rust client library and the fuzz targets.
const OTHER_WORKSPACES: [&str; 2] = ["clients/rust", "fuzz"];

/// Reuses the macros and build scripts of `cargo quick`, and omits the C code of jemalloc.
const QUICK_BUILD: [&str; 3] = [
    "--profile=quick",
    "--no-default-features",
    "--features=levada/test-features",
];

/// Checks everything and changes nothing. The last line is `N passed, N failed`, which `scripts/test` reads.
pub(crate) fn verify(root: &Path, is_full: bool) -> bool {
    let mut tally = Tally::default();
    tally.cargo(root, "formatting", &["fmt", "--all", "--check"]);
    for other in OTHER_WORKSPACES {
        let (name, root) = (format!("formatting of {other}"), root.join(other));
        tally.cargo(&root, &name, &["fmt", "--check"]);
        // A new dependency of a crate here also changes the lock files of the workspaces that depend on that crate.
        let name = format!("lock file of {other}");
        tally.cargo(&root, &name, &["fetch", "--locked", "--quiet"]);
    }
    let clippy = |options: &[&'static str]| {
        let command = ["clippy", "--workspace", "--all-targets", "--locked"];
        [&command, options, &["--quiet", "--", "-D", "warnings"]].concat()
    };
    if is_full {
        tally.cargo(root, "clippy", &clippy(&[]));
        let client = root.join("clients/rust");
        tally.cargo(&client, "clippy of clients/rust", &clippy(&[]));
    } else {
        tally.cargo(root, "clippy", &clippy(&QUICK_BUILD));
    }
    tally.count("tidy", tidy::report(root));
    if installed(root, "deny") {
        // The advisory check is omitted, because it downloads a database.
        let offline = [
            "deny",
            "--workspace",
            "--log-level=error",
            "check",
            "bans",
            "licenses",
            "sources",
        ];
        tally.cargo(root, "deny", &offline);
    } else {
        println!(
            "cargo-deny is not installed; run `scripts/test checks`, which downloads it, or `cargo install --locked cargo-deny`"
        );
        tally.count("deny", false);
    }
    println!("{} passed, {} failed", tally.passed, tally.failed);
    tally.failed == 0
}

/// Applies all automatic fixes.
pub(crate) fn fix(root: &Path) -> bool {
    let mut tally = Tally::default();
    let clippy = [
        "clippy",
        "--fix",
        "--allow-dirty",
        "--allow-staged",
        "--workspace",
        "--all-targets",
    ];
    let clippy = [&clippy[..], &QUICK_BUILD].concat();
    tally.cargo(
        root,
        "code generation from proto/",
        &["run", "--quiet", "--package", "levada-proto"],
    );
    tally.cargo(root, "clippy --fix", &clippy);
    tally.cargo(root, "formatting", &["fmt", "--all"]);
    for other in OTHER_WORKSPACES {
        let (name, root) = (format!("formatting of {other}"), root.join(other));
        tally.cargo(&root, &name, &["fmt"]);
        let name = format!("lock file of {other}");
        tally.cargo(&root, &name, &["fetch", "--quiet"]);
    }
    tally.failed == 0
}

#[derive(Default)]
struct Tally {
    passed: u32,
    failed: u32,
}

impl Tally {
    fn cargo(&mut self, root: &Path, name: &str, arguments: &[&str]) {
        println!("-- {name}");
        let status = cargo().args(arguments).current_dir(root).status();
        self.count(name, status.is_ok_and(|status| status.success()));
    }

    fn count(&mut self, name: &str, passed: bool) {
        if passed {
            self.passed += 1;
        } else {
            self.failed += 1;
            println!("-- {name}: FAILED");
        }
    }
}

/// The cargo binary that started xtask, so that a toolchain given on the command line also applies to the steps.
pub(crate) fn cargo() -> Command {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    // `cargo run` sets variables about this package, which the build script of ring watches. If they were inherited, a
    // step and the next build from a shell would each recompile ring and its dependents.
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            cargo.env_remove(&name);
        }
    }
    cargo
}

fn installed(root: &Path, subcommand: &str) -> bool {
    cargo()
        .args([subcommand, "--version"])
        .current_dir(root)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status()
        .is_ok_and(|status| status.success())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_do_not_inherit_cargo_package_variables() {
        let cargo = cargo();
        let is_removed = |name: &str| cargo.get_envs().any(|set| set == (name.as_ref(), None));
        assert!(is_removed("CARGO_MANIFEST_DIR") && is_removed("CARGO_PKG_NAME"));
        assert!(!is_removed("CARGO_HOME"));
    }
}
