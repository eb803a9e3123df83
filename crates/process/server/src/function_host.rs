//! Runs `levada functions host` as a child process of the node, for `serve --run-functions`.

use std::convert::Infallible;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use levada_host::Host;
use rustix::fs::{Access, access};
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::Command;
use tokio::time::sleep;
use tracing::warn;

use crate::config::Config;
use crate::files;

/// The host's cache and credentials, in the data directory.
const DIRECTORY: &str = "function-host";
const POLICY: &str = r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":["lambda:HostFunctions","lambda:ServeFunction"],"Resource":"*"}}"#;
const SESSION_SECS: u32 = 3_600;
/// The host reloads the credentials file when a node rejects its previous session.
const RENEW_INTERVAL: Duration = Duration::from_secs(600);
const RESTART_DELAY: Duration = Duration::from_secs(5);

/// Runs the host, if one is configured, until the future is dropped. Returns only if the node must not run code, with the reason.
pub(crate) async fn run(host: &Host, config: &Config, http: SocketAddr) -> String {
    if let Some(exposure) = config
        .exposure()
        .filter(|_| config.dev.is_enabled() && !config.run_functions)
    {
        warn!(
            "functions do not run, because {exposure}; if only trusted clients can reach it, set LEVADA_DEV_ALLOW_REMOTE_CODE=true"
        );
    }
    if !config.run_functions || config.pause_workers {
        return std::future::pending().await;
    }
    host.identity().settled().await;
    if let Err(error) = host.check_code_may_run() {
        return error.message.to_string();
    }
    let shutdown = host.broker().shutdown();
    while !shutdown.has_started() {
        match run_once(host, config, http).await {
            Ok(_) if shutdown.has_started() => {}
            Ok(status) => warn!(%status, "the function host exited; restarting it"),
            Err(error) => warn!(%error, "failed to start the function host; retrying"),
        }
        sleep(RESTART_DELAY).await;
    }
    std::future::pending().await
}

async fn run_once(host: &Host, config: &Config, http: SocketAddr) -> io::Result<ExitStatus> {
    let directory = config.data_dir.join(DIRECTORY);
    std::fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&directory)?;
    let credentials = directory.join("credentials");
    write_credentials(host, &credentials).await?;

    // These variables hold the node's keys, and would override the host's credentials.
    let inherited = std::env::vars_os().filter(|(name, _)| {
        let name = name.as_encoded_bytes();
        !name.starts_with(b"LEVADA_") && !name.starts_with(b"AWS_")
    });
    // A development node uses the user's cache, so that downloaded SDKs outlive its directory.
    let has_user_cache = config.dev.is_enabled()
        && std::env::var_os("HOME").is_some_and(|dir| access(dir, Access::WRITE_OK).is_ok());
    let cache = (!has_user_cache).then(|| config.persistent_dir().join(DIRECTORY));
    let hidden = [config.persistent_dir()]
        .into_iter()
        .chain(config.tls.iter().map(|tls| &*tls.key));
    let mut child = Command::new(std::env::current_exe()?)
        .args(["functions", "host", "--exit-with-stdin", "--endpoint"])
        .arg(format!("http://{}", connect_address(http)))
        .args((!config.download_sdks).then_some("--no-download"))
        .args(["--sandbox", config.function_sandbox])
        .args(hidden.flat_map(|path| [Path::new("--hide"), path]))
        .args(config.dev.is_enabled().then_some("--hot-reload"))
        .args(cache.iter().flat_map(|path| [Path::new("--cache"), path]))
        .env_clear()
        .envs(inherited)
        .env("AWS_SHARED_CREDENTIALS_FILE", &credentials)
        .env("AWS_CONFIG_FILE", directory.join("config"))
        .stdin(Stdio::piped())
        .process_group(0)
        .spawn()?;
    // The pipe closes when this future is dropped or the node is killed.
    let _stdin = child.stdin.take();
    let shutdown = host.broker().shutdown();
    let _work = shutdown.track_long_work();
    tokio::select! {
        status = child.wait() => return status,
        never = renew_credentials(host, &credentials) => match never {},
        () = shutdown.started() => {}
    }
    // The host finishes its invocations, which may belong to functions that other nodes own.
    if let Some(pid) = child.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
        kill_process(pid, Signal::TERM)?;
    }
    child.wait().await
}

/// The address by which a program on this machine reaches a listener.
pub(crate) fn connect_address(listen: SocketAddr) -> SocketAddr {
    match listen.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => (Ipv4Addr::LOCALHOST, listen.port()).into(),
        IpAddr::V6(ip) if ip.is_unspecified() => (Ipv6Addr::LOCALHOST, listen.port()).into(),
        _ => listen,
    }
}

async fn renew_credentials(host: &Host, path: &Path) -> Infallible {
    loop {
        sleep(RENEW_INTERVAL).await;
        if let Err(error) = write_credentials(host, path).await {
            warn!(%error, "failed to renew the function host's credentials");
        }
    }
}

async fn write_credentials(host: &Host, path: &Path) -> io::Result<()> {
    let session = host
        .identity()
        .change(host.options.default_account, host.now_ms(), |tx| {
            tx.restricted_session("function-host", POLICY, SESSION_SECS)
        })
        .await
        .map_err(|error| io::Error::other(error.to_string()))?;
    let text = format!(
        "[default]\naws_access_key_id = {}\naws_secret_access_key = {}\naws_session_token = {}\n",
        session.access_key, session.secret, session.token
    );
    let staged = path.with_extension("new");
    if staged.exists() {
        std::fs::remove_file(&staged)?;
    }
    files::create(&staged, &text, 0o600)?;
    std::fs::rename(staged, path)
}
