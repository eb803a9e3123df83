//! Runs functions under bubblewrap, with AWS's directory layout and no view of the host's other files or processes.
//!
//! The network is shared, because functions call the node and the Runtime API.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::str::FromStr;
use std::{fs, io};

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::Command;
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::interpreter::{Interpreter, Language};
use super::paths::{LAYERS_ROOT, Paths, TASK_ROOT};
use super::shell;
use crate::limits::PROBE_MAX;
use crate::output::Output;

/// A new session would leave the process group by which memory is measured, so the terminal is masked instead.
/// `/dev` is read-only: as on AWS, a function cannot use `/dev/shm`, whose files would not count against its memory.
const ISOLATION: &str = "--unshare-user --unshare-pid --unshare-ipc --cap-drop ALL --die-with-parent --proc /proc --dev /dev --dev-bind /dev/null /dev/tty --remount-ro /dev";
const SYSTEM_PATHS: &str = "/usr /bin /sbin /lib /lib64 /nix/store /sys/devices/system/cpu";
/// The rest of `/etc` can contain secrets.
const ETC_PATHS: &str = "alternatives ca-certificates crypto-policies fonts group hosts ld.so.cache mime.types nsswitch.conf os-release passwd pki/ca-trust pki/java pki/tls/cert.pem pki/tls/certs protocols resolv.conf services ssl/cert.pem ssl/certs";
const PRIVATE_SYSTEM_PATHS: [&str; 2] = ["/usr/local/etc", "/usr/local/var"];
/// The parts of an interpreter's prefix, which as a whole can be a home or project directory.
const PREFIX_PATHS: &str =
    "bin conf lib lib64 pyvenv.cfg share/zoneinfo ssl/cacert.pem ssl/cert.pem";

/// Whether a host runs functions in a sandbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SandboxMode {
    /// If bubblewrap works on this machine.
    Auto,
    /// A function that cannot be sandboxed does not run.
    Required,
    /// Functions can access the host's files.
    Off,
}

impl FromStr for SandboxMode {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.to_ascii_lowercase().as_str() {
            "auto" => Ok(Self::Auto),
            "required" => Ok(Self::Required),
            "off" => Ok(Self::Off),
            _ => Err("expected auto, required or off"),
        }
    }
}

/// Options of bubblewrap. Later mounts cover earlier ones.
#[derive(Clone, Default)]
struct Options(Vec<OsString>);

impl Options {
    fn add(&mut self, option: &str, values: &[&dyn AsRef<OsStr>]) {
        self.0.push(option.into());
        self.0
            .extend(values.iter().map(|value| value.as_ref().to_owned()));
    }

    /// Mounts a path read-only, except for the `hidden` paths below it.
    fn mount(&mut self, source: &Path, target: &Path, hidden: &[PathBuf]) {
        let Ok(source) = source.canonicalize() else {
            return;
        };
        self.add("--ro-bind", &[&source, &target]);
        // A path within a hidden directory is already covered.
        let is_covered = |path: &PathBuf| {
            hidden
                .iter()
                .any(|other| other != path && path.starts_with(other) && other.starts_with(&source))
        };
        for path in hidden.iter().filter(|path| !is_covered(path)) {
            match path.strip_prefix(&source).map(|rest| target.join(rest)) {
                Ok(covered) if path.is_dir() => {
                    self.add("--tmpfs", &[&covered]);
                    self.add("--remount-ro", &[&covered]);
                }
                Ok(covered) if path.exists() => self.add("--ro-bind", &[&"/dev/null", &covered]),
                _ => {}
            }
        }
    }
}

/// The sandbox of one deployment.
#[derive(Clone)]
pub(crate) struct Sandbox {
    program: PathBuf,
    options: Options,
}

impl Sandbox {
    /// The command that runs `command` in the sandbox, given a directory that belongs to the process.
    ///
    /// The variables are passed in a file. In bubblewrap's own environment, `LD_PRELOAD` would run code outside the sandbox, and on
    /// its command line, other users could read credentials.
    pub(crate) fn wrap(
        &self,
        command: &[OsString],
        variables: &[(String, String)],
        home: &Path,
    ) -> io::Result<Vec<OsString>> {
        let (temporary, file) = (home.join("tmp"), home.join("options"));
        fs::create_dir(&temporary)?;
        let mut options = Options::default();
        options.add("--bind", &[&temporary, &"/tmp"]);
        options.0.extend_from_slice(&self.options.0);
        for (name, value) in variables {
            options.add("--setenv", &[name, value]);
        }
        let mut encoded = Vec::new();
        for word in options.0.iter().map(|word| word.as_encoded_bytes()) {
            if word.contains(&0) {
                return Err(io::Error::other(
                    "an environment variable contains a NUL character",
                ));
            }
            encoded.extend(word.iter().chain(&[0]));
        }
        fs::write(&file, encoded)?;
        let mut words = Options::default();
        words.add(
            "/bin/sh",
            &[
                &"-c",
                &r#"exec "$@" 3<"$0""#,
                &file,
                &self.program,
                &"--args",
                &"3",
                &"--",
            ],
        );
        Ok([&words.0, command].concat())
    }

    /// bubblewrap reports a signal as an exit code, as a shell does.
    pub(crate) fn function_status(status: ExitStatus) -> ExitStatus {
        match status.code() {
            Some(code @ 129..=159) => ExitStatus::from_raw(code - 128),
            _ => status,
        }
    }
}

/// Kills a probe's processes when dropped. If only bubblewrap's outer process is killed while it starts, the inner one waits forever.
struct ProbeGroup(Option<Pid>);

impl Drop for ProbeGroup {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            // An error means that they have exited.
            let _ = kill_process_group(group, Signal::KILL);
        }
    }
}

/// Creates the sandboxes of a host.
pub(super) struct Sandboxes {
    mode: SandboxMode,
    hidden: Vec<PathBuf>,
    output: Output,
    /// The system's mounts for each interpreter, or why it does not start in a sandbox.
    probed: Mutex<BTreeMap<Option<PathBuf>, Result<Sandbox, String>>>,
}

impl Sandboxes {
    pub(super) fn new(
        mode: SandboxMode,
        hidden: impl Iterator<Item = PathBuf>,
        output: Output,
    ) -> Self {
        let hidden = hidden.chain(PRIVATE_SYSTEM_PATHS.map(PathBuf::from));
        Self {
            mode,
            hidden: hidden.filter_map(|path| path.canonicalize().ok()).collect(),
            output,
            probed: Mutex::default(),
        }
    }

    /// Returns `None` if the function runs without a sandbox.
    pub(super) async fn create(
        &self,
        interpreter: Option<&Interpreter>,
        paths: &Paths,
    ) -> io::Result<Option<Sandbox>> {
        let Some(system) = self.system(interpreter).await? else {
            return Ok(None);
        };
        let mut options = Options::default();
        // Writable at first, because an interpreter in the host's /opt needs a mount point.
        options.add("--bind", &[&paths.layers, &LAYERS_ROOT]);
        options.0.extend(system.options.0);
        for (source, target) in paths.pairs().filter(|(_, target)| *target != LAYERS_ROOT) {
            options.mount(source, Path::new(target), &self.hidden);
        }
        options.add("--remount-ro", &[&LAYERS_ROOT]);
        options.add("--remount-ro", &[&"/"]);
        options.add("--chdir", &[&TASK_ROOT]);
        Ok(Some(Sandbox { options, ..system }))
    }

    /// A sandbox with only the system and an interpreter. The first call checks that it works.
    pub(super) async fn system(
        &self,
        interpreter: Option<&Interpreter>,
    ) -> io::Result<Option<Sandbox>> {
        if self.mode == SandboxMode::Off {
            return Ok(None);
        }
        let (key, mut probed) = (
            interpreter.map(|found| found.program.clone()),
            self.probed.lock().await,
        );
        let result = match probed
            .get(&key)
            .or_else(|| probed.get(&None).filter(|basic| basic.is_err()))
        {
            Some(result) => result.clone(),
            None => {
                // A timeout does not show that the sandbox is unavailable, so it causes no fallback.
                let result = timeout(PROBE_MAX, self.probe(interpreter)).await?;
                if let (Err(reason), SandboxMode::Auto) = (&result, self.mode) {
                    let language = interpreter.map_or("all", |found| found.language.name());
                    self.output.print(&format!("running {language} functions without a sandbox, so they can access this user's files: {reason}"));
                }
                probed.entry(key).or_insert(result).clone()
            }
        };
        match result {
            Err(reason) if self.mode == SandboxMode::Required => Err(io::Error::other(format!(
                "a sandbox is required, but unavailable: {reason}"
            ))),
            result => Ok(result.ok()),
        }
    }

    async fn probe(&self, interpreter: Option<&Interpreter>) -> Result<Sandbox, String> {
        let search = std::env::var_os("PATH").unwrap_or_default();
        let mut candidates =
            std::env::split_paths(&search).map(|directory| directory.join("bwrap"));
        let program = candidates
            .find(|path| path.is_absolute() && path.is_file())
            .ok_or("bwrap was not found in PATH; on Linux, install bubblewrap")?;
        let options = self.system_options(interpreter);
        let mut command = Command::new(&program);
        command
            .args(&options.0)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .process_group(0);
        match interpreter.map(|found| (found.language, &found.program)) {
            None => command.args(["/bin/sh", "-c", ":"]),
            Some((Language::Python, program)) => {
                command.arg(program).args(["-ISc", "import _socket"])
            }
            Some((Language::Node, program)) => command.arg(program).arg("--version"),
            Some((Language::Java, program)) => command.arg(program).arg("-version"),
        };
        let child = command.spawn().map_err(|error| error.to_string())?;
        let _group = ProbeGroup(child.id().and_then(|id| Pid::from_raw(id.cast_signed())));
        let output = child.wait_with_output().await;
        let output = output.map_err(|error| error.to_string())?;
        if !output.status.success() {
            return Err(String::from_utf8_lossy(&output.stderr)
                .lines()
                .next()
                .unwrap_or("bwrap failed")
                .to_owned());
        }
        Ok(Sandbox { program, options })
    }

    fn system_options(&self, interpreter: Option<&Interpreter>) -> Options {
        let mut options = Options(ISOLATION.split(' ').map(OsString::from).collect());
        let mut parent: Option<PathBuf> = None;
        for path in system_paths(interpreter) {
            if parent
                .as_ref()
                .is_some_and(|parent| path.starts_with(parent))
            {
                continue;
            }
            match path.canonicalize() {
                // A link is cheaper than a mount.
                Ok(target) if target != path && target.starts_with("/usr") => {
                    options.add("--symlink", &[&target, &path])
                }
                _ => options.mount(&path, &path, &self.hidden),
            }
            parent = Some(path);
        }
        // For the scripts that a function starts. Another target, such as BusyBox, also provides other programs.
        if let (Some(bash), Ok(shell)) = (shell::bash(), Path::new("/bin/sh").canonicalize())
            && shell.ends_with("dash")
        {
            options.mount(bash, &shell, &[]);
        }
        // Scripts in layers, such as the CDK's AWS CLI, expect the interpreter in /var/lang/bin.
        if let Some(prefix) = interpreter.and_then(|found| found.program.parent()?.parent()) {
            options.add("--symlink", &[&prefix, &"/var/lang"]);
        }
        options
    }
}

fn system_paths(interpreter: Option<&Interpreter>) -> BTreeSet<PathBuf> {
    let mut paths: BTreeSet<_> = SYSTEM_PATHS.split(' ').map(PathBuf::from).collect();
    paths.extend(
        ETC_PATHS
            .split(' ')
            .map(|name| Path::new("/etc").join(name)),
    );
    if let Some(interpreter) = interpreter {
        let program = &interpreter.program;
        // A virtual environment links to its base interpreter.
        for program in [
            Ok(program.clone()),
            program.read_link(),
            program.canonicalize(),
        ]
        .into_iter()
        .flatten()
        {
            if let Some(prefix) = program.ancestors().nth(2) {
                paths.extend(PREFIX_PATHS.split(' ').map(|name| prefix.join(name)));
            }
            paths.insert(program);
        }
        paths.extend(interpreter.libraries.iter().cloned());
        if interpreter.language == Language::Java {
            // Distributions move a JDK's configuration to /etc.
            let entries = fs::read_dir("/etc").into_iter().flatten().flatten();
            paths.extend(
                entries
                    .filter(|entry| entry.file_name().as_encoded_bytes().starts_with(b"java"))
                    .map(|entry| entry.path()),
            );
        }
    }
    paths.retain(|path| path.is_absolute() && path.parent().is_some() && path.exists());
    paths
}
