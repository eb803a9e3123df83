//! A child process, which is started in its own process group and killed with that group.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};

use rustix::fs::{Access, access};
use rustix::process::{Pid, Signal, kill_process_group};
use thiserror::Error;
use tokio::net::unix::pipe;

/// The command cannot be run.
#[derive(Debug, Error)]
pub enum CommandError {
    /// None of the directories in `PATH` has it.
    #[error("{0}: command not found in PATH; to run a program in the current directory, use ./{0}")]
    NotFound(String),
    /// There is no such file, or it is not executable.
    #[error("{path}: {error}")]
    Unusable {
        /// The program.
        path: PathBuf,
        /// The underlying error.
        error: io::Error,
    },
}

/// Finds a program as a shell does.
pub(crate) fn find_program(program: &OsStr, path: Option<OsString>) -> Result<(), CommandError> {
    let is_runnable = |file: &Path| {
        let found = file
            .metadata()
            .and_then(|metadata| match metadata.is_dir() {
                true => Err(io::ErrorKind::IsADirectory.into()),
                false => Ok(access(file, Access::EXEC_OK)?),
            });
        found.map_err(|error| CommandError::Unusable {
            path: file.to_owned(),
            error,
        })
    };
    if program.as_encoded_bytes().contains(&b'/') {
        return is_runnable(Path::new(program));
    }
    let path = path.unwrap_or_else(|| "/usr/local/bin:/usr/bin:/bin".into());
    let found =
        std::env::split_paths(&path).any(|directory| is_runnable(&directory.join(program)).is_ok());
    found
        .then_some(())
        .ok_or_else(|| CommandError::NotFound(program.to_string_lossy().into_owned()))
}

/// A running child. Dropping it kills its process group.
pub(crate) struct Process {
    child: tokio::process::Child,
    group: Pid,
}

impl Process {
    /// Starts a command, with these variables besides the supervisor's own. What it writes comes out of the pipe.
    ///
    /// With a `task_root`, it runs in that directory and inherits no variables.
    pub(crate) fn start(
        command: &[OsString],
        variables: impl IntoIterator<Item = (String, String)>,
        task_root: Option<&Path>,
    ) -> io::Result<(Self, pipe::Receiver)> {
        let (program, arguments) = command.split_first().ok_or(io::ErrorKind::InvalidInput)?;
        let (reader, writer) = io::pipe()?;
        let mut command = Command::new(program);
        if let Some(directory) = task_root {
            command.env_clear().current_dir(directory);
        }
        for name in crate::environment::private_names() {
            command.env_remove(name);
        }
        command
            .args(arguments)
            .envs(variables)
            .stdin(Stdio::null())
            .stdout(writer.try_clone()?)
            .stderr(writer)
            // Terminal signals must reach only the supervisor, and a child is killed with its descendants.
            .process_group(0);
        let child = tokio::process::Command::from(command).spawn()?;
        let id = child
            .id()
            .and_then(|id| Pid::from_raw(i32::try_from(id).ok()?));
        let process = Self {
            child,
            // The ID is available, because the child has not been awaited.
            group: id.ok_or(io::ErrorKind::NotFound)?,
        };
        Ok((process, pipe::Receiver::from_owned_fd(reader.into())?))
    }

    /// The id of its process group.
    pub(crate) const fn group(&self) -> i32 {
        self.group.as_raw_nonzero().get()
    }

    /// Waits for the child to exit. Its descendants may still run.
    pub(crate) async fn ended(&mut self) -> io::Result<ExitStatus> {
        self.child.wait().await
    }

    /// Sends SIGTERM.
    pub(crate) fn terminate(&self) {
        self.signal(Signal::TERM);
    }

    /// Kills the process group.
    pub(crate) fn kill(&self) {
        self.signal(Signal::KILL);
    }

    fn signal(&self, signal: Signal) {
        // An error means that no process is left.
        let _ = kill_process_group(self.group, signal);
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Executes `command`, which is killed when its parent exits, even by SIGKILL. Returns only on failure.
///
/// The parent-death signal is cleared by `fork` and preserved by `exec`, so a supervisor cannot set it for its
/// children. Each child sets it before executing the function.
pub fn become_child(parent: u32, command: &[OsString]) -> io::Error {
    #[cfg(target_os = "linux")]
    {
        if let Err(error) = rustix::process::set_parent_process_death_signal(Some(Signal::KILL)) {
            return error.into();
        }
        // Orphans then remain the function's descendants, and count against its memory.
        if let Err(error) = rustix::process::set_child_subreaper(Some(rustix::process::getpid())) {
            return error.into();
        }
        // The parent may already have exited.
        if std::os::unix::process::parent_id() != parent {
            return io::Error::other("the parent levada process has exited");
        }
    }
    #[cfg(not(target_os = "linux"))]
    let _ = parent;
    match command.split_first() {
        Some((program, arguments)) => Command::new(program).args(arguments).exec(),
        None => io::ErrorKind::InvalidInput.into(),
    }
}

/// Describes an exit status in AWS's wording.
pub(crate) fn describe_exit(status: ExitStatus) -> String {
    let Some(signal) = status.signal() else {
        return match status.code() {
            Some(0) | None => "Runtime exited without providing a reason".to_owned(),
            Some(code) => format!("Runtime exited with error: exit status {code}"),
        };
    };
    let name = match signal {
        1 => "hangup",
        2 => "interrupt",
        3 => "quit",
        4 => "illegal instruction",
        5 => "trace/breakpoint trap",
        6 => "aborted",
        8 => "floating point exception",
        9 => "killed",
        11 => "segmentation fault",
        13 => "broken pipe",
        14 => "alarm clock",
        15 => "terminated",
        _ => return format!("Runtime exited with error: signal {signal}"),
    };
    let core = if status.core_dumped() {
        " (core dumped)"
    } else {
        ""
    };
    format!("Runtime exited with error: signal: {name}{core}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(words: &[&str]) -> Vec<OsString> {
        words.iter().map(OsString::from).collect()
    }

    #[test]
    fn program_is_found_like_in_a_shell() {
        let found = |program: &str| find_program(program.as_ref(), Some("/nowhere:/bin".into()));
        found("sh").unwrap();
        found("/bin/sh").unwrap();
        let said = found("no-such-program").unwrap_err().to_string();
        assert!(
            said.starts_with("no-such-program: command not found"),
            "{said}"
        );
        assert!(found("/bin").is_err());
        assert!(found(concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml")).is_err());
        assert!(
            found("./no-such-program")
                .unwrap_err()
                .to_string()
                .starts_with("./no-such")
        );
    }

    #[tokio::test]
    async fn dropping_child_kills_its_descendants() {
        let script = "sleep 1000 & echo $!; exec sleep 1000";
        let (process, pipe) = Process::start(&words(&["/bin/sh", "-c", script]), [], None).unwrap();
        let mut read = [0; 64];
        pipe.readable().await.unwrap();
        let length = pipe.try_read(&mut read).unwrap();
        let id = String::from_utf8_lossy(&read[..length]).trim().to_owned();
        let state = || std::fs::read_to_string(format!("/proc/{id}/stat")).unwrap_or_default();
        while !state().contains("(sleep)") {
            tokio::task::yield_now().await;
        }
        drop(process);
        // The process may still be a zombie.
        while !matches!(state().split(' ').nth(2), None | Some("Z" | "X")) {
            tokio::task::yield_now().await;
        }
    }

    #[tokio::test]
    async fn exit_status_uses_aws_wording() {
        for (script, expected) in [
            ("exit 0", "Runtime exited without providing a reason"),
            ("exit 3", "Runtime exited with error: exit status 3"),
            ("kill -9 $$", "Runtime exited with error: signal: killed"),
            (
                "kill -15 $$",
                "Runtime exited with error: signal: terminated",
            ),
        ] {
            let (mut process, _pipe) =
                Process::start(&words(&["/bin/sh", "-c", script]), [], None).unwrap();
            assert_eq!(describe_exit(process.ended().await.unwrap()), expected);
        }
    }
}
