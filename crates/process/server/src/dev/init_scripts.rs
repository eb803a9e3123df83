//! Runs the scripts of `dev.init_dir`, with the conventions of LocalStack's `ready.d`. They write to the node's output.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::Command;
use tokio::time::timeout;
use tracing::info;

use crate::config::Config;

const SCRIPT_TIME_MAX: Duration = Duration::from_secs(600);
/// Levels of subdirectories, which also ends a cycle of links.
const DEPTH_MAX: usize = 8;
/// Bytes that are checked for an interpreter line and for the encoding.
const HEAD_BYTES: u64 = 4_096;

pub(crate) async fn run(config: &Config, endpoint: &str) -> Result<(), String> {
    let Some(directory) = &config.dev.init_dir else {
        return Ok(());
    };
    let scripts = list(directory, 0).map_err(|error| {
        format!(
            "cannot read the init scripts in {}: {error}",
            directory.display()
        )
    })?;
    for script in scripts {
        info!(script = %script.display(), "running an init script");
        let result = run_one(&script, config, endpoint).await;
        result.map_err(|error| format!("the init script {} failed: {error}", script.display()))?;
    }
    Ok(())
}

/// A directory's scripts by name, and then those of its subdirectories. Kubernetes mounts hidden copies, which are skipped.
fn list(directory: &Path, depth: usize) -> io::Result<Vec<PathBuf>> {
    if depth > DEPTH_MAX {
        return Err(io::Error::other(format!(
            "it has more than {DEPTH_MAX} levels"
        )));
    }
    let mut entries = fs::read_dir(directory)?.collect::<io::Result<Vec<_>>>()?;
    entries.retain(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
    entries.sort_by_cached_key(|entry| (entry.path().is_dir(), entry.file_name()));
    let mut scripts = Vec::new();
    for path in entries.iter().map(fs::DirEntry::path) {
        if path.is_dir() {
            scripts.extend(list(&path, depth + 1)?);
        } else if has_extension(&path, "sh") || has_extension(&path, "py") {
            scripts.push(path);
        } else {
            info!(file = %path.display(), "skipping a file that is not a .sh or .py script");
        }
    }
    Ok(scripts)
}

fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension()
        .is_some_and(|actual| actual.eq_ignore_ascii_case(extension))
}

fn command(script: &Path) -> io::Result<Command> {
    let (file, mut head) = (File::open(script)?, Vec::new());
    (&file).take(HEAD_BYTES).read_to_end(&mut head)?;
    let is_python = has_extension(script, "py");
    if head.contains(&0)
        || (!is_python && (head.contains(&b'\r') || head.starts_with("\u{feff}".as_bytes())))
    {
        return Err(io::Error::other(
            "save it as UTF-8 without a byte order mark, and with LF line endings",
        ));
    }
    if !is_python && head.starts_with(b"#!") && file.metadata()?.permissions().mode() & 0o111 != 0 {
        return Ok(Command::new(script));
    }
    let mut command = Command::new(if is_python { "python3" } else { "bash" });
    // An option such as the one in `#!/bin/bash -e` decides whether the script fails.
    let head = String::from_utf8_lossy(&head);
    let interpreter = head
        .lines()
        .next()
        .and_then(|line| line.strip_prefix("#!"))
        .unwrap_or_default();
    command
        .args(
            interpreter
                .split_whitespace()
                .nth(1)
                .filter(|word| word.starts_with('-') && *word != "-S"),
        )
        .arg(script);
    Ok(command)
}

/// Kills a script's processes if it is interrupted, so that they cannot change the node after a reset.
struct ProcessGroup(Option<Pid>);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            // An error means that they have exited.
            let _ = kill_process_group(group, Signal::KILL);
        }
    }
}

async fn run_one(script: &Path, config: &Config, endpoint: &str) -> io::Result<()> {
    let mut command = command(script)?;
    // With the user's real credentials, a tool that ignores the endpoint would change an AWS account.
    let inherited = std::env::vars_os().map(|(name, _)| name);
    for name in inherited.filter(|name| name.as_encoded_bytes().starts_with(b"AWS_ENDPOINT_URL")) {
        command.env_remove(name);
    }
    let (access_key, secret) = config
        .root_key
        .as_ref()
        .map_or(("test", "test"), |key| (&key.access_key, &key.secret));
    let region = std::env::var("AWS_DEFAULT_REGION")
        .or_else(|_| std::env::var("AWS_REGION"))
        .unwrap_or_else(|_| config.region.to_string());
    command
        .env_remove("AWS_PROFILE")
        .env_remove("AWS_SESSION_TOKEN")
        .envs([
            ("AWS_ACCESS_KEY_ID", access_key),
            ("AWS_SECRET_ACCESS_KEY", secret),
            ("AWS_DEFAULT_REGION", &region),
            ("AWS_ENDPOINT_URL", endpoint),
        ]);
    let mut child = command.stdin(Stdio::null()).process_group(0).spawn()?;
    let mut group = ProcessGroup(child.id().and_then(|id| Pid::from_raw(id.cast_signed())));
    let status = timeout(SCRIPT_TIME_MAX, child.wait()).await??;
    if !status.success() {
        return Err(io::Error::other(format!("{status}; its output is above")));
    }
    group.0 = None;
    Ok(())
}
