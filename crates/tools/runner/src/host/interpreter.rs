//! Finds the machine's interpreter for a runtime identifier such as `python3.12`.
//!
//! An interpreter reports its own path, because version managers put shims in `PATH` that need the host's environment.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;

use tokio::process::Command;
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::error::StartError;
use crate::limits::PROBE_MAX;

/// The probes print `KEY = VALUE` lines, as `java -XshowSettings` does.
const PYTHON_PROBE: &str = "\
import site, sys
print('program =', sys.executable)
print('version = %d.%d' % sys.version_info[:2])
print('user_base =', site.getuserbase())
print('libraries =', ':'.join(filter(None, sys.path)))";
const NODE_PROBE: &str = "`program = ${process.execPath}
version = ${parseInt(process.versions.node)}
libraries = ${process.env.NODE_PATH || ''}:${path.resolve(process.execPath, '../../lib/node_modules')}:/usr/local/lib/node_modules`";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Language {
    Python,
    Node,
    Java,
}

impl Language {
    /// Splits a runtime identifier into its language and version.
    fn parse(runtime: &str) -> Option<(Self, &str)> {
        let prefixes = [
            ("python", Self::Python),
            ("nodejs", Self::Node),
            ("java", Self::Java),
        ];
        prefixes.into_iter().find_map(|(prefix, language)| {
            let rest = runtime.strip_prefix(prefix)?;
            let version = rest
                .split(|c: char| !c.is_ascii_digit() && c != '.')
                .next()?;
            Some((language, version.trim_end_matches('.')))
        })
    }

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Python => "Python",
            Self::Node => "Node.js",
            Self::Java => "Java",
        }
    }

    /// The programs to try, best match first.
    fn candidates(self, version: &str) -> Vec<String> {
        match self {
            Self::Python => vec![
                format!("python{version}"),
                "python3".into(),
                "python".into(),
            ],
            Self::Node => vec![format!("node{version}"), "node".into(), "nodejs".into()],
            Self::Java => {
                let java_home_program =
                    std::env::var("JAVA_HOME").map(|home| format!("{home}/bin/java"));
                java_home_program
                    .into_iter()
                    .chain(["java".into()])
                    .collect()
            }
        }
    }
}

#[derive(Debug)]
pub(super) struct Interpreter {
    pub(super) language: Language,
    pub(super) program: PathBuf,
    /// In the form of runtime identifiers: `3.12` or `22`.
    pub(super) version: String,
    /// The directories of the machine's packages.
    pub(super) libraries: Vec<PathBuf>,
    /// Where `pip install --user` installs packages.
    pub(super) user_base: Option<String>,
}

impl Interpreter {
    async fn probe(language: Language, program: &str) -> Option<Self> {
        let arguments = match language {
            Language::Python => ["-Ec", PYTHON_PROBE],
            Language::Node => ["-p", NODE_PROBE],
            Language::Java => ["-XshowSettings:properties", "-version"],
        };
        let running = Command::new(program)
            .args(arguments)
            .stdin(Stdio::null())
            .kill_on_drop(true)
            .output();
        let output = timeout(PROBE_MAX, running).await.ok()?.ok()?;
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        let values: BTreeMap<_, _> = text
            .lines()
            .filter_map(|line| line.trim().split_once(" = "))
            .collect();
        let value = |key: &str| values.get(key).copied();
        let (program, version) = match language {
            Language::Java => (
                PathBuf::from(value("java.home")?).join("bin/java"),
                value("java.specification.version")?.trim_start_matches("1."),
            ),
            _ => (value("program")?.into(), value("version")?),
        };
        let libraries = std::env::split_paths(value("libraries").unwrap_or_default());
        Some(Self {
            language,
            program,
            version: version.to_owned(),
            libraries: libraries
                .filter_map(|path| std::path::absolute(path).ok())
                .collect(),
            user_base: value("user_base").map(str::to_owned),
        })
    }

    /// The notice for a function whose runtime specifies another version.
    pub(super) fn mismatch(&self, runtime: &str) -> Option<String> {
        (Language::parse(runtime)?.1 != self.version).then(|| {
            format!(
                "The runtime is {runtime}, but the function host uses {} {}.",
                self.language.name(),
                self.version
            )
        })
    }
}

/// The interpreters that were found, by program name. Misses are not cached, so installing one needs no restart.
#[derive(Default)]
pub(super) struct Interpreters(Mutex<BTreeMap<String, Arc<Interpreter>>>);

impl Interpreters {
    /// Returns `None` for a custom runtime.
    pub(super) async fn find(&self, runtime: &str) -> Result<Option<Arc<Interpreter>>, StartError> {
        if runtime.starts_with("provided") || runtime == "go1.x" {
            return Ok(None);
        }
        let unavailable = |message| StartError::new("Runtime.InvalidRuntime", message);
        let Some((language, version)) = Language::parse(runtime) else {
            return Err(unavailable(format!(
                "The function host does not support the runtime {runtime}. Use Python, Node.js, Java or provided.al2023, or start the function with `levada functions run`."
            )));
        };
        let candidates = language.candidates(version);
        let mut found = self.0.lock().await;
        for program in &candidates {
            if let Some(interpreter) = found.get(program).filter(|known| known.program.exists()) {
                return Ok(Some(Arc::clone(interpreter)));
            }
            if let Some(interpreter) = Interpreter::probe(language, program).await {
                let interpreter = Arc::new(interpreter);
                found.insert(program.clone(), Arc::clone(&interpreter));
                return Ok(Some(interpreter));
            }
        }
        Err(unavailable(format!(
            "No interpreter for the runtime {runtime} was found (tried {}). Install {} on the machine of the function host, in a directory of its PATH.",
            candidates.join(", "),
            language.name()
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runtime_identifiers_yield_only_numeric_versions() {
        assert_eq!(
            Language::parse("python3.13"),
            Some((Language::Python, "3.13"))
        );
        assert_eq!(Language::parse("nodejs22.x"), Some((Language::Node, "22")));
        assert_eq!(Language::parse("java8.al2"), Some((Language::Java, "8")));
        assert_eq!(
            Language::parse("python3/../x"),
            Some((Language::Python, "3"))
        );
        assert_eq!(Language::parse("ruby3.4"), None);
    }
}
