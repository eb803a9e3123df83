//! Runs a local Flink for one command: a SQL gateway process that executes jobs in-process and exits with the command.
//!
//! Flink has no authentication, so it listens only on the loopback interface.

use std::ffi::OsString;
use std::fs::{self, DirBuilder};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::{Duration, Instant};

use levada_flink::{Address, FlinkError, SqlGateway};
use rustix::process::{Pid, Signal, kill_process};
use thiserror::Error;
use tokio::net::unix::pipe;
use tokio::process::{Child, Command};
use tokio::time::{sleep, timeout};

use crate::limits::{END_MAX, START_MAX};
use crate::log::Log;

/// The Maven POM that downloads Flink into the expected directory.
pub const POM: &str = include_str!("pom.xml");
/// How often a starting Flink is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The report of a JVM crash, which Java would otherwise write to the working directory.
const CRASH_REPORT: &str = "hs_err.log";
/// Substrings of the names of the required JARs.
const REQUIRED_JARS: [&str; 2] = ["flink-sql-gateway", "connector-kinesis"];
/// The JDK packages that Flink accesses by reflection to serialize objects.
const OPENED: [&str; 11] = [
    "java.io",
    "java.lang",
    "java.lang.reflect",
    "java.net",
    "java.nio",
    "java.text",
    "java.time",
    "java.util",
    "java.util.concurrent",
    "java.util.concurrent.atomic",
    "java.util.concurrent.locks",
];

/// Where Flink is, and how it is started.
#[derive(Clone, Debug)]
pub struct FlinkInstallation {
    /// The directory with Flink's JARs, or with a `lib` and an `opt` as Flink is packed.
    pub flink: PathBuf,
    /// The program `java`.
    pub java: PathBuf,
    /// The arguments before the command that make the process exit with this one, even if this one is killed.
    pub launcher: Vec<OsString>,
    /// Machine-specific Flink settings: the endpoint and credentials for `s3://`.
    pub settings: Vec<(&'static str, String)>,
}

/// Why a local Flink cannot be started.
#[derive(Debug, Error)]
pub enum LocalError {
    /// JARs are missing.
    #[error(
        "Apache Flink is required to run queries, but {missing} was not found in {}. Install \
         Java 11 or later and Maven (Debian and Ubuntu: `apt install maven`), then download \
         Flink:\n  levada sql --pom > flink.xml\n  mvn -f flink.xml package\nAlternatively, use \
         an existing Flink cluster with --cluster URL", .directory.display()
    )]
    Missing {
        /// The directory.
        directory: PathBuf,
        /// What it lacks.
        missing: &'static str,
    },
    /// There is no Java.
    #[error(
        "Apache Flink needs Java 11 or later, but {} failed to start: {error}. Install Java (Debian \
         and Ubuntu: `apt install default-jre-headless`), or set JAVA_HOME", .java.display()
    )]
    Java {
        /// The program.
        java: PathBuf,
        /// The underlying error.
        error: io::Error,
    },
    /// Flink exited during startup.
    #[error("Flink exited during startup ({status}): {log_tail}")]
    Ended {
        /// The exit status.
        status: ExitStatus,
        /// The last lines of its log.
        log_tail: String,
    },
    /// Flink did not respond in time.
    #[error("Flink did not start within {} s: {log_tail}", START_MAX.as_secs())]
    Silent {
        /// The last lines of its log.
        log_tail: String,
    },
    /// An I/O error.
    #[error("failed to start Flink: {0}")]
    Io(#[from] io::Error),
    /// See [`FlinkError`].
    #[error(transparent)]
    Flink(#[from] FlinkError),
}

/// A running Flink. It is killed when this is dropped.
pub(crate) struct Local {
    child: Child,
    directory: Directory,
    pub(crate) log: Log,
    pub(crate) gateway: SqlGateway,
    /// How long it took to start.
    pub(crate) start_took: Duration,
    /// The class archive to write at exit, if none exists yet.
    classes: Option<Classes>,
}

/// A directory of this process, which is deleted with this.
struct Directory(PathBuf);

impl Drop for Directory {
    fn drop(&mut self) {
        // What is left behind is in the system's temporary directory.
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// An archive of loaded classes, which halves the time of a start.
struct Classes {
    written: PathBuf,
    archive_path: PathBuf,
}

/// A process that has been started but is not ready yet.
pub(crate) struct Starting {
    local: Local,
    since: Instant,
}

impl FlinkInstallation {
    /// The JARs, in an order that is always the same.
    fn jars(&self) -> Result<Vec<PathBuf>, LocalError> {
        let mut jars = Vec::new();
        for (directory, required) in [("", ""), ("lib", ""), ("opt", "flink-sql-gateway")] {
            let Ok(entries) = fs::read_dir(self.flink.join(directory)) else {
                continue;
            };
            for entry in entries {
                let path = entry?.path();
                let name = path.file_name().unwrap_or_default().to_string_lossy();
                if name.ends_with(".jar") && name.starts_with(required) {
                    jars.push(path);
                }
            }
        }
        jars.sort();
        for missing in REQUIRED_JARS {
            let has = |jar: &PathBuf| {
                jar.file_name()
                    .is_some_and(|name| name.to_string_lossy().contains(missing))
            };
            if !jars.iter().any(has) {
                let directory = self.flink.clone();
                return Err(LocalError::Missing { directory, missing });
            }
        }
        Ok(jars)
    }

    /// The path of the class archive, which is specific to these JARs and this Java.
    fn archive(&self, jars: &[PathBuf]) -> PathBuf {
        let mut hasher = DefaultHasher::new();
        let java = fs::canonicalize(&self.java).unwrap_or_else(|_| self.java.clone());
        for path in jars.iter().chain([&java]) {
            path.hash(&mut hasher);
            if let Ok(metadata) = path.metadata() {
                (metadata.len(), metadata.modified().ok()).hash(&mut hasher);
            }
        }
        self.flink
            .join(format!("classes-{:016x}.jsa", hasher.finish()))
    }

    /// Starts Flink. `is_brief` tunes Java's compiler for interactive queries instead of long-running jobs.
    pub(crate) fn start(
        &self,
        is_brief: bool,
        variables: &[(&str, String)],
        trust_store: &[Vec<u8>],
    ) -> Result<Starting, LocalError> {
        let jars = self.jars()?;
        let directory =
            Directory(std::env::temp_dir().join(format!("levada-sql-{}", std::process::id())));
        DirBuilder::new().mode(0o700).create(&directory.0)?;
        let port = free_port()?;
        let config = config(&directory.0, port, &self.settings);
        fs::write(directory.0.join("config.yaml"), config)?;
        let (reader, writer) = io::pipe()?;

        let mut words = self.launcher.clone();
        words.push(self.java.clone().into());
        let archive = self.archive(&jars);
        let classes = (!archive.exists()).then(|| Classes {
            written: archive.with_extension(std::process::id().to_string()),
            archive_path: archive.clone(),
        });
        let mut share = OsString::from(if classes.is_some() {
            "-XX:ArchiveClassesAtExit="
        } else {
            "-XX:SharedArchiveFile="
        });
        share.push(
            classes
                .as_ref()
                .map_or(&archive, |classes| &classes.written),
        );
        // Java 11 cannot archive classes, and ignores the option.
        words.extend([
            "-XX:+IgnoreUnrecognizedVMOptions".into(),
            share,
            "-XX:+UseSerialGC".into(),
        ]);
        words.extend(crash_options(&directory.0));
        if is_brief {
            words.push("-XX:TieredStopAtLevel=1".into());
        }
        words.extend(
            OPENED.map(|package| format!("--add-opens=java.base/{package}=ALL-UNNAMED").into()),
        );
        words.push("-Dorg.slf4j.simpleLogger.defaultLogLevel=warn".into());
        words.extend(trust_options(&directory.0, trust_store)?);
        words.push("-cp".into());
        words.push(std::env::join_paths(&jars).map_err(io::Error::other)?);
        words.push("org.apache.flink.table.gateway.SqlGateway".into());

        let mut command = Command::new(&words[0]);
        command
            .args(&words[1..])
            .env("FLINK_CONF_DIR", &directory.0)
            .env("FLINK_PLUGINS_DIR", self.flink.join("plugins"))
            // An inherited token may belong to other keys.
            .env_remove("AWS_SESSION_TOKEN")
            .envs(variables.iter().map(|(name, value)| (name, value)))
            .stdin(Stdio::null())
            .stdout(writer.try_clone()?)
            .stderr(writer)
            // Ctrl-C must reach only the command, which shuts Flink down cleanly.
            .process_group(0)
            .kill_on_drop(true);
        let child = command.spawn().map_err(|error| LocalError::Java {
            java: self.java.clone(),
            error,
        })?;
        // Close this process's write ends of the pipe, so that it reaches EOF when the child exits.
        drop(command);
        let log = Log::default();
        tokio::spawn(
            log.clone()
                .follow(pipe::Receiver::from_owned_fd(reader.into())?),
        );
        let address =
            Address::parse(&format!("http://127.0.0.1:{port}")).map_err(io::Error::other)?;
        let local = Local {
            child,
            directory,
            log,
            gateway: SqlGateway::new(address)?,
            start_took: Duration::ZERO,
            classes,
        };
        Ok(Starting {
            local,
            since: Instant::now(),
        })
    }
}

/// Makes a crashing JVM write its files to `directory`.
fn crash_options(directory: &Path) -> [OsString; 2] {
    [
        ("-XX:ErrorFile=", CRASH_REPORT),
        ("-XX:ReplayDataFile=", "replay.log"),
    ]
    .map(|(option, name)| {
        let mut option = OsString::from(option);
        option.push(directory.join(name));
        option
    })
}

/// Writes certificates as a JKS key store, since Java reads no PEM bundle, and returns the options that make Java trust them.
fn trust_options(directory: &Path, certificates: &[Vec<u8>]) -> io::Result<Vec<OsString>> {
    const MAGIC_AND_VERSION: &[u8] = b"\xfe\xed\xfe\xed\0\0\0\x02";
    const TRUSTED_CERTIFICATE: u32 = 2;
    if certificates.is_empty() {
        return Ok(Vec::new());
    }
    let text = |text: &str| [&(text.len() as u16).to_be_bytes(), text.as_bytes()].concat();
    let mut store = MAGIC_AND_VERSION.to_vec();
    store.extend((certificates.len() as u32).to_be_bytes());
    for (alias, der) in certificates.iter().enumerate() {
        store.extend(TRUSTED_CERTIFICATE.to_be_bytes());
        store.extend(text(&alias.to_string()));
        store.extend(0_u64.to_be_bytes()); // Creation time.
        store.extend(text("X.509"));
        store.extend((der.len() as u32).to_be_bytes());
        store.extend(der);
    }
    // The final digest is left out: Java reads it only when given a password.
    let path = directory.join("trust.jks");
    fs::write(&path, store)?;
    let mut option = OsString::from("-Djavax.net.ssl.trustStore=");
    option.push(path);
    Ok(vec![option, "-Djavax.net.ssl.trustStoreType=JKS".into()])
}

impl Starting {
    /// Waits until Flink responds.
    pub(crate) async fn ready(mut self) -> Result<Local, LocalError> {
        while self.local.gateway.version().await.is_err() {
            if let Some(status) = self.local.child.try_wait()? {
                let log_tail = self.local.log.last();
                return Err(LocalError::Ended { status, log_tail });
            }
            if self.since.elapsed() > START_MAX {
                return Err(LocalError::Silent {
                    log_tail: self.local.log.last(),
                });
            }
            sleep(POLL_INTERVAL).await;
        }
        self.local.start_took = self.since.elapsed();
        Ok(self.local)
    }
}

impl Local {
    /// A directory that is deleted with it.
    pub(crate) fn scratch(&self) -> &Path {
        &self.directory.0
    }

    /// Whether shutdown will be slow because it writes the class archive.
    pub(crate) const fn writes_class_archive(&self) -> bool {
        self.classes.is_some()
    }

    /// Shuts Flink down cleanly, and stores its class archive for the next start.
    pub(crate) async fn end(mut self) {
        let Some(classes) = self.classes.take() else {
            return;
        };
        let id = self
            .child
            .id()
            .and_then(|id| Pid::from_raw(i32::try_from(id).ok()?));
        let ended = async {
            kill_process(id.ok_or(io::ErrorKind::NotFound)?, Signal::TERM)?;
            self.child.wait().await
        };
        // The JVM can crash while it writes the archive, which is then incomplete.
        if let Ok(Ok(_)) = timeout(END_MAX, ended).await
            && !self.scratch().join(CRASH_REPORT).exists()
        {
            // Another command may have done the same meanwhile.
            let _ = fs::rename(&classes.written, &classes.archive_path);
        }
        let _ = fs::remove_file(&classes.written);
    }
}

impl Drop for Classes {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.written);
    }
}

/// Flink's settings: everything on the loopback and in one process.
fn config(directory: &Path, port: u16, more: &[(&str, String)]) -> String {
    let directory = directory.display();
    let mut config = format!(
        "execution.target: local\n\
         io.tmp.dirs: '{directory}'\n\
         rest.address: 127.0.0.1\n\
         rest.bind-address: 127.0.0.1\n\
         jobmanager.bind-host: 127.0.0.1\n\
         taskmanager.bind-host: 127.0.0.1\n\
         taskmanager.host: 127.0.0.1\n\
         sql-gateway.endpoint.rest.address: 127.0.0.1\n\
         sql-gateway.endpoint.rest.bind-address: 127.0.0.1\n\
         sql-gateway.endpoint.rest.port: {port}\n"
    );
    for (name, value) in more {
        config.push_str(&format!("{name}: '{}'\n", value.replace('\'', "''")));
    }
    config
}

/// Finds a free port.
pub(crate) fn free_port() -> io::Result<u16> {
    Ok(TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?
        .local_addr()?
        .port())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flink_installation(directory: &Path) -> FlinkInstallation {
        FlinkInstallation {
            flink: directory.to_owned(),
            java: "/nowhere/java".into(),
            launcher: Vec::new(),
            settings: Vec::new(),
        }
    }

    #[test]
    fn missing_jar_error_explains_installation() {
        let directory = tempfile::tempdir().unwrap();
        let installation = flink_installation(directory.path());
        let log_tail = || {
            installation
                .start(true, &[], &[])
                .err()
                .unwrap()
                .to_string()
        };
        assert!(
            log_tail().contains("flink-sql-gateway was not found in"),
            "{}",
            log_tail()
        );
        assert!(
            log_tail().contains("mvn -f flink.xml package"),
            "{}",
            log_tail()
        );
        for (folder, jar) in [
            ("opt", "flink-sql-gateway-1.20.3.jar"),
            ("lib", "flink-sql-connector-kinesis-4.3.0.jar"),
        ] {
            fs::create_dir(directory.path().join(folder)).unwrap();
            fs::write(directory.path().join(folder).join(jar), "").unwrap();
        }
        assert!(
            log_tail().contains("needs Java 11 or later, but /nowhere/java failed to start"),
            "{}",
            log_tail()
        );
    }

    #[test]
    fn settings_with_special_characters_are_preserved() {
        let more = [("s3.secret-key", "it's: #1".to_owned())];
        let written = config(Path::new("/tmp/x"), 1, &more);
        assert!(
            written.ends_with("port: 1\ns3.secret-key: 'it''s: #1'\n"),
            "{written}"
        );
    }

    #[test]
    fn class_archive_path_depends_on_jars() {
        let directory = tempfile::tempdir().unwrap();
        let jar = directory.path().join("a.jar");
        fs::write(&jar, "a").unwrap();
        let archive = || flink_installation(directory.path()).archive(std::slice::from_ref(&jar));
        let before = archive();
        assert_eq!(before, archive());
        fs::write(&jar, "ab").unwrap();
        assert_ne!(before, archive());
    }
}
