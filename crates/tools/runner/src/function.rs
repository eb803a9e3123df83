//! The function that a supervisor runs, as its slots share it.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use levada_types::hex;

use crate::environment::is_configurable;
use crate::host::paths::TASK_ROOT;
use crate::host::sandbox::Sandbox;
use crate::log_shipper::LogBuffer;
use crate::memory::Memory;
use crate::node::requests::FunctionSettings;
use crate::output::Output;

/// A function, and what its children share.
#[derive(Clone)]
pub(crate) struct Function {
    pub(crate) name: String,
    /// The version that is run. `$LATEST` also covers all versions that are not run separately.
    pub(crate) version: String,
    /// A program and its arguments.
    pub(crate) command: Vec<OsString>,
    pub(crate) region: String,
    pub(crate) memory_mb: u64,
    /// Variables from the supervisor's flags, or a host's defaults.
    pub(crate) inherited: Vec<(String, String)>,
    /// Variables that were configured for it by AWS's API.
    pub(crate) environment: Vec<(String, String)>,
    /// The configured handler.
    pub(crate) handler: Option<String>,
    /// Whether the command's last argument is the configured handler, and so follows its updates.
    pub(crate) has_handler_argument: bool,
    /// The node's digest of these settings.
    pub(crate) digest: String,
    /// The unpacked code of a hosted function. `None` under `levada functions run`.
    pub(crate) task_root: Option<PathBuf>,
    /// The private directory of a hosted process.
    pub(crate) home: Option<PathBuf>,
    pub(crate) sandbox: Option<Sandbox>,
    /// `None` if the node is too old to store logs.
    pub(crate) log_group: String,
    /// `None` if logs are not stored.
    pub(crate) logs: Option<Arc<LogBuffer>>,
    pub(crate) output: Output,
    pub(crate) memory: Arc<Memory>,
}

/// Whether a handler can be passed as an argument: it is neither an option nor a path out of the working directory.
fn is_plain_handler(handler: &str) -> bool {
    handler.starts_with(|c: char| c.is_alphanumeric() || c == '_')
        && !handler.contains("..")
        && handler
            .chars()
            .all(|c| c.is_alphanumeric() || "_-./:$".contains(c))
}

/// A new log stream's name, in AWS's format.
pub(crate) fn log_stream_name(version: &str) -> String {
    let now = crate::output::format_timestamp(std::time::SystemTime::now());
    format!(
        "{}/[{version}]{}",
        now[..10].replace('-', "/"),
        hex(&rand::random::<[u8; 16]>())
    )
}

impl Function {
    /// Applies the settings that a node returned.
    pub(crate) fn configured(mut self, known: FunctionSettings) -> Self {
        let variables = known.environment.into_iter();
        let (passed, ignored): (Vec<_>, Vec<_>) =
            variables.partition(|(name, value)| is_configurable(name, value));
        for (name, _) in ignored {
            self.output.print_failure(&format!(
                "ignoring the configured variable {name:?}: set it in the environment of `levada \
                 functions run` instead"
            ));
        }
        if let Some(handler) = &known.handler
            && known.handler != self.handler
        {
            match self.command.last_mut() {
                Some(last) if self.has_handler_argument && is_plain_handler(handler) => {
                    *last = handler.into()
                }
                Some(last) if *last == **handler => {}
                _ => self.output.print_failure(&format!(
                    "the handler changed to {handler:?}, but the command did not; if the command \
                     specifies a handler, restart `levada functions run` with the new one"
                )),
            }
        }
        Self {
            version: known.version,
            memory_mb: known.memory_mb,
            environment: passed,
            handler: known.handler,
            digest: known.digest,
            log_group: known.log_group,
            ..self
        }
    }

    /// A child's variables in addition to the supervisor's: the configured ones, then those that AWS sets, which
    /// runtime clients require and which cannot be overridden.
    pub(crate) fn variables(&self, api: SocketAddr, log_stream: &str) -> Vec<(String, String)> {
        let (directory, home) = match (&self.sandbox, &self.task_root) {
            (Some(_), _) => (TASK_ROOT.into(), Some("/tmp".into())),
            (None, Some(root)) => (root.clone(), self.home.clone()),
            (None, None) => (std::env::current_dir().unwrap_or_default(), None),
        };
        let homes = home.iter().flat_map(|home: &PathBuf| {
            ["HOME", "TMPDIR"].map(|name| (name.to_owned(), home.display().to_string()))
        });
        let ours = [
            ("AWS_LAMBDA_RUNTIME_API", api.to_string()),
            ("AWS_LAMBDA_FUNCTION_NAME", self.name.clone()),
            ("AWS_LAMBDA_FUNCTION_VERSION", self.version.clone()),
            (
                "AWS_LAMBDA_FUNCTION_MEMORY_SIZE",
                self.memory_mb.to_string(),
            ),
            ("AWS_LAMBDA_INITIALIZATION_TYPE", "on-demand".to_owned()),
            ("AWS_LAMBDA_LOG_GROUP_NAME", self.log_group.clone()),
            ("AWS_LAMBDA_LOG_STREAM_NAME", log_stream.to_owned()),
            ("AWS_REGION", self.region.clone()),
            ("AWS_DEFAULT_REGION", self.region.clone()),
            ("LAMBDA_TASK_ROOT", directory.to_string_lossy().into_owned()),
        ];
        let ours = ours.map(|(name, value)| (name.to_owned(), value));
        let handler = self.handler.clone().filter(|handler| {
            self.task_root.is_some()
                || (is_plain_handler(handler) && std::env::var_os("_HANDLER").is_none())
        });
        let handler = handler.map(|handler| ("_HANDLER".to_owned(), handler));
        homes
            .chain(self.inherited.iter().chain(&self.environment).cloned())
            .chain(ours)
            .chain(handler)
            .collect()
    }
}
