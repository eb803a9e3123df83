//! The command and search paths of each runtime. The layout of layers follows "Packaging your layer content" in the Lambda guide.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use super::error::StartError;
use super::interpreter::{Interpreter, Language};

/// The unpacked code of a function version.
pub(super) struct Layout<'a> {
    pub(super) runtime: &'a str,
    /// The equivalent of `/var/task`.
    pub(super) task: &'a Path,
    /// The equivalent of `/opt`.
    pub(super) layers: &'a Path,
    /// The directory of the runtime clients.
    pub(super) clients: &'a Path,
}

pub(super) struct Launch {
    pub(super) command: Vec<OsString>,
    /// Defaults that the function's configuration can override.
    pub(super) variables: Vec<(&'static str, String)>,
}

fn join(paths: &[PathBuf]) -> String {
    paths
        .iter()
        .map(|path| path.to_string_lossy())
        .collect::<Vec<_>>()
        .join(":")
}

impl Layout<'_> {
    /// The directories in which an interpreter finds the function's own libraries.
    pub(super) fn libraries(&self, interpreter: &Interpreter) -> Vec<PathBuf> {
        let Self {
            runtime,
            task,
            layers,
            ..
        } = *self;
        match interpreter.language {
            Language::Python => vec![
                task.to_owned(),
                layers.join(format!("python/lib/{runtime}/site-packages")),
                layers.join(format!(
                    "python/lib/python{}/site-packages",
                    interpreter.version
                )),
                layers.join("python"),
            ],
            Language::Node => {
                let major = runtime.trim_start_matches("nodejs").trim_end_matches(".x");
                vec![
                    task.join("node_modules"),
                    layers.join(format!("nodejs/node{major}/node_modules")),
                    layers.join("nodejs/node_modules"),
                    task.to_owned(),
                ]
            }
            Language::Java => vec![
                task.to_owned(),
                task.join("lib/*"),
                layers.join("java/lib/*"),
            ],
        }
    }

    /// Starts one of the embedded runtime clients.
    pub(super) fn managed(
        &self,
        interpreter: &Interpreter,
        mut libraries: Vec<PathBuf>,
        memory_mb: u64,
    ) -> Launch {
        let mut command = vec![OsString::from(&interpreter.program)];
        let mut variables = self.variables(interpreter.program.parent());
        match interpreter.language {
            Language::Python => {
                command.extend([
                    OsString::from("-uXutf8"),
                    self.clients.join("python_runtime.py").into(),
                ]);
                command.extend(libraries.into_iter().map(OsString::from));
                variables.extend(
                    interpreter
                        .user_base
                        .clone()
                        .map(|base| ("PYTHONUSERBASE", base)),
                );
            }
            Language::Node => {
                // Without these limits, V8 sizes its heap by the machine's memory and collects garbage too late.
                command.push(format!("--max-old-space-size={memory_mb}").into());
                command.push(format!("--max-semi-space-size={}", (memory_mb / 32).min(16)).into());
                command.push(self.clients.join("node_runtime.cjs").into());
                libraries.extend_from_slice(&interpreter.libraries);
                variables.push(("NODE_PATH", join(&libraries)));
            }
            Language::Java => {
                libraries.push(self.clients.join("java_runtime.jar"));
                let (heap, class_path) =
                    (format!("-Xmx{}m", memory_mb * 85 / 100), join(&libraries));
                let options = [
                    "-XX:+UseSerialGC",
                    "-XX:TieredStopAtLevel=1",
                    "-XX:-UsePerfData",
                    "-Dfile.encoding=UTF-8",
                ];
                command.extend(options.map(OsString::from));
                command.extend(
                    [
                        heap.as_str(),
                        "-cp",
                        class_path.as_str(),
                        "levada.runtime.Main",
                    ]
                    .map(OsString::from),
                );
            }
        }
        Launch { command, variables }
    }

    /// Starts the executable of a custom runtime.
    pub(super) fn custom(&self, handler: &str) -> Result<Launch, StartError> {
        let name = if self.runtime == "go1.x" {
            handler.trim_start_matches('/')
        } else {
            "bootstrap"
        };
        let program = [self.task.join(name), self.layers.join(name)]
            .into_iter()
            .find(|path| path.is_file());
        let program = program.ok_or_else(|| {
            let message = format!("The runtime {} requires an executable named {name} at the root of the package or of a layer.", self.runtime);
            StartError::new("Runtime.InvalidEntrypoint", message)
        })?;
        Ok(Launch {
            command: vec![program.into()],
            variables: self.variables(None),
        })
    }

    fn variables(&self, interpreter_directory: Option<&Path>) -> Vec<(&'static str, String)> {
        let mut programs = Vec::from_iter(interpreter_directory.map(Path::to_owned));
        programs.push(self.layers.join("bin"));
        programs.extend(std::env::var_os("PATH").map(PathBuf::from));
        let mut libraries = Vec::from_iter(std::env::var_os("LD_LIBRARY_PATH").map(PathBuf::from));
        libraries.extend([
            self.task.to_owned(),
            self.task.join("lib"),
            self.layers.join("lib"),
        ]);
        vec![
            ("PATH", join(&programs)),
            ("LD_LIBRARY_PATH", join(&libraries)),
            ("LANG", "C.UTF-8".to_owned()),
            ("TZ", "UTC".to_owned()),
            ("AWS_EXECUTION_ENV", format!("AWS_Lambda_{}", self.runtime)),
            ("LAMBDA_RUNTIME_DIR", self.clients.display().to_string()),
            ("LAMBDA_LAYERS_ROOT", self.layers.display().to_string()),
        ]
    }
}
