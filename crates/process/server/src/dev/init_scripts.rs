//! Runs the scripts of `dev.init_dir`, with the conventions of LocalStack's `ready.d`. They write to the node's output.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use std::{fs, io};

use levada_client::profile::{self, FileKind, Sections};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::Command;
use tokio::time::timeout;
use tracing::info;

use super::scripts::{self, Script};
use crate::config::Config;

const SCRIPT_TIME_MAX: Duration = Duration::from_secs(600);
/// The directory of converted scripts, in the development directory.
const MIRROR: &str = "init-scripts";

pub(crate) async fn run(config: &Config, endpoint: &str) -> Result<(), String> {
    let Some(directory) = &config.dev.init_dir else {
        return Ok(());
    };
    let scripts = scripts::read_all(directory)?;
    let mirror = prepare_mirror(config, &scripts)
        .map_err(|error| format!("failed to convert the init scripts: {error}"))?;
    for script in &scripts {
        let formatted = script.path.display();
        info!(script = %formatted, "running an init script");
        let path = mirror.as_ref().map_or_else(
            || script.path.clone(),
            |root| scripts::mirrored(root, &script.path),
        );
        let result = run_one(script, &path, config, endpoint).await;
        result.map_err(|error| format!("the init script {formatted} failed: {error}"))?;
    }
    Ok(())
}

/// If any script needs conversion, all run from the mirror, because one can source another.
fn prepare_mirror(config: &Config, scripts: &[Script]) -> io::Result<Option<PathBuf>> {
    let root = std::path::absolute(config.persistent_dir().join(MIRROR))?;
    if root.exists() {
        fs::remove_dir_all(&root)?;
    }
    if !scripts.iter().any(|script| script.is_converted) {
        return Ok(None);
    }
    for script in scripts {
        scripts::write_to_mirror(&root, script)?;
    }
    Ok(Some(root))
}

/// The interpreter line is read here, so that a script also runs from a file system that forbids executables.
fn command(script: &Script, text: &str) -> Command {
    let line = text.lines().next().and_then(|line| line.strip_prefix("#!"));
    let line = line.unwrap_or_default().trim();
    let (program, argument) = line.split_once([' ', '\t']).unwrap_or((line, ""));
    if script.is_executable && !script.is_python() && !program.is_empty() {
        let mut command = Command::new(program);
        command.args(Some(argument.trim()).filter(|argument| !argument.is_empty()));
        return command;
    }
    let mut command = Command::new(if script.is_python() {
        "python3"
    } else {
        "bash"
    });
    // An option such as the one in `#!/bin/bash -e` decides whether the script fails.
    let option = argument.split_whitespace().next();
    command.args(option.filter(|word| word.starts_with('-') && *word != "-S"));
    command
}

/// The value of `AWS_DEFAULT_REGION`. A script that configures its own region gets none, because the variable would override it.
fn default_region(text: &str, config: &Config) -> Option<String> {
    let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    if let Some(region) = variable("AWS_DEFAULT_REGION").or_else(|| variable("AWS_REGION")) {
        return Some(region);
    }
    let code = || text.lines().filter(|line| !line.trim().starts_with('#'));
    let mentions = |word| code().any(|line| line.contains(word));
    let configures = code().any(|line| line.contains("configure") && line.contains("region"))
        || (mentions("region") && (mentions(".aws/config") || mentions("AWS_CONFIG_FILE")));
    if configures && !mentions("AWS_DEFAULT_REGION") {
        return None;
    }
    let file = variable("AWS_CONFIG_FILE").unwrap_or_else(|| "~/.aws/config".to_owned());
    Some(configured_region(file.as_ref()).unwrap_or_else(|| config.region.to_string()))
}

/// The default profile's region. The script's own tools report an invalid file.
fn configured_region(file: &Path) -> Option<String> {
    let text = levada_types::read_text(levada_client::expand_home(file).ok()?).ok()?;
    let mut sections = Sections::new();
    profile::parse(&text, FileKind::Config, &mut sections).ok()?;
    sections.remove("profile default")?.remove("region")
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

async fn run_one(script: &Script, path: &Path, config: &Config, endpoint: &str) -> io::Result<()> {
    let text = String::from_utf8_lossy(&script.content);
    let mut command = command(script, &text);
    command.arg(path);
    // With the user's real credentials, a tool that ignores the endpoint would change an AWS account.
    let inherited = std::env::vars_os().map(|(name, _)| name);
    for name in inherited.filter(|name| name.as_encoded_bytes().starts_with(b"AWS_ENDPOINT_URL")) {
        command.env_remove(name);
    }
    let (access_key, secret) = config
        .root_key
        .as_ref()
        .map_or(("test", "test"), |key| (&key.access_key, &key.secret));
    command
        .env_remove("AWS_DEFAULT_REGION")
        .envs(default_region(&text, config).map(|region| ("AWS_DEFAULT_REGION", region)))
        .env("LEVADA_REGION", config.region.as_str())
        .env_remove("AWS_PROFILE")
        .env_remove("AWS_SESSION_TOKEN")
        .envs([
            ("AWS_ACCESS_KEY_ID", access_key),
            ("AWS_SECRET_ACCESS_KEY", secret),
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
