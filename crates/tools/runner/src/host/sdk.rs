//! Provides boto3 and the AWS SDK for JavaScript, which AWS's runtimes include.
//!
//! If a function imports one that neither its package nor the machine has, pip or npm installs it into the cache. The package
//! names are fixed, and no install scripts run.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::{fs, io};

use memchr::memmem;
use tokio::process::Command;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use super::interpreter::{Interpreter, Language};
use super::workspace::Workspace;
use crate::limits::{SCANNED_FILE_BYTES_MAX, SDK_INSTALL_MAX, SDK_RETRY_DELAY};
use crate::output::Output;

/// boto3 and its dependencies.
const PYTHON_MODULES: [&str; 6] = [
    "boto3",
    "botocore",
    "dateutil",
    "jmespath",
    "s3transfer",
    "urllib3",
];
/// The clients of the services that functions commonly use here, and their utilities.
/// CDK's provider framework always imports `client-sfn`. The development image includes the same list.
const NODE_PACKAGES: &str = include_str!("../../runtimes/node_sdk.txt");

/// The SDK packages that some code imports.
pub(super) type Imports = BTreeSet<(Language, &'static str)>;

/// Scans the source files in a directory tree. Blocks.
pub(super) fn scan(root: &Path) -> io::Result<Imports> {
    let (mut imports, mut directories) = (Imports::new(), vec![root.to_owned()]);
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            let (path, metadata) = (entry.path(), entry.metadata()?);
            if metadata.is_dir() {
                // A bundled SDK has optional imports of its other packages.
                directories.extend((!path.ends_with("@aws-sdk")).then_some(path));
            } else if metadata.is_file() && metadata.len() <= SCANNED_FILE_BYTES_MAX {
                match path.extension().and_then(|extension| extension.to_str()) {
                    Some("py") => scan_python(&fs::read(&path)?, &mut imports),
                    Some("js" | "cjs" | "mjs") => scan_node(&fs::read(&path)?, &mut imports),
                    _ => {}
                }
            }
        }
    }
    Ok(imports)
}

fn scan_python(source: &[u8], imports: &mut Imports) {
    for line in String::from_utf8_lossy(source)
        .lines()
        .filter(|line| line.contains("import"))
    {
        let code = line.split('#').next().unwrap_or_default();
        let modules = PYTHON_MODULES
            .into_iter()
            .filter(|module| code.contains(*module));
        imports.extend(modules.map(|module| (Language::Python, module)));
    }
}

fn scan_node(source: &[u8], imports: &mut Imports) {
    for start in memmem::find_iter(source, "@aws-sdk/") {
        let (before, rest) = source.split_at(start);
        let [before @ .., quote @ (b'"' | b'\'' | b'`')] = before else {
            continue;
        };
        let before = before.trim_ascii_end();
        let is_import = before.ends_with(b"(") || before.ends_with(b"from");
        let is_computed = rest.starts_with(b"@aws-sdk/client-${");
        for package in NODE_PACKAGES.lines() {
            let is_match =
                rest.starts_with(package.as_bytes()) && rest.get(package.len()) == Some(quote);
            if is_computed || (is_import && is_match) {
                imports.insert((Language::Node, package));
            }
        }
    }
}

/// Whether the machine has a package. boto3 before 1.28 does not count: it ignores `AWS_ENDPOINT_URL`, and would call AWS.
fn is_installed(interpreter: &Interpreter, package: &str) -> bool {
    let mut libraries = interpreter.libraries.iter();
    if !libraries
        .clone()
        .any(|library| library.join(package).exists())
    {
        return false;
    }
    !package.starts_with("boto")
        || libraries
            .find_map(|library| fs::read_to_string(library.join("botocore/configprovider.py")).ok())
            .is_some_and(|source| source.contains("AWS_ENDPOINT_URL"))
}

pub(super) struct Sdks {
    may_download: bool,
    output: Output,
    /// The last failure of each installation. Locked while one runs.
    failures: Mutex<BTreeMap<PathBuf, (Instant, String)>>,
}

impl Sdks {
    pub(super) fn new(may_download: bool, output: Output) -> Self {
        Self {
            may_download,
            output,
            failures: Mutex::default(),
        }
    }

    /// The directory to search for imports that are neither in `bundled` nor on the machine, if there are any.
    /// The error is a notice: the function may still work without them.
    pub(super) async fn provide(
        &self,
        workspace: &Workspace,
        interpreter: &Interpreter,
        imports: &Imports,
        bundled: &[PathBuf],
    ) -> Result<Option<PathBuf>, String> {
        let missing = imports.iter().find(|(language, package)| {
            *language == interpreter.language
                && !bundled
                    .iter()
                    .any(|directory| directory.join(package).exists())
                && !is_installed(interpreter, package)
        });
        let Some(&(language, package)) = missing else {
            return Ok(None);
        };
        let directory = workspace
            .sdks
            .join(format!("{}-{}", language.name(), interpreter.version));
        let (library, command) = match language {
            Language::Node => (
                directory.join("node_modules"),
                format!("npm install --global {package}"),
            ),
            _ => (
                directory.clone(),
                format!(
                    "{} -m pip install --upgrade boto3",
                    interpreter.program.display()
                ),
            ),
        };
        if !directory.exists() {
            self.install_once(workspace, interpreter, &directory).await.map_err(|reason| {
                format!("The function host has no current version of {package} ({reason}). Add it to the package or a layer, or run `{command}` on the host.")
            })?;
        }
        Ok(Some(library))
    }

    async fn install_once(
        &self,
        workspace: &Workspace,
        interpreter: &Interpreter,
        directory: &Path,
    ) -> Result<(), String> {
        if !self.may_download {
            return Err("downloads are disabled".to_owned());
        }
        let mut failures = self.failures.lock().await;
        match failures.get(directory) {
            _ if directory.exists() => return Ok(()),
            Some((failed_at, reason)) if failed_at.elapsed() < SDK_RETRY_DELAY => {
                return Err(reason.clone());
            }
            _ => {}
        }
        let language = interpreter.language.name();
        self.output.print(&format!(
            "downloading the AWS SDK for {language} to {}; this happens once",
            directory.display()
        ));
        match install(workspace, interpreter, directory).await {
            // Another host may have installed it meanwhile.
            Err(error) if !directory.exists() => {
                let reason = format!("the download failed: {error}");
                failures.insert(directory.to_owned(), (Instant::now(), reason.clone()));
                Err(reason)
            }
            _ => {
                self.output
                    .print(&format!("installed the AWS SDK for {language}"));
                Ok(())
            }
        }
    }
}

/// The installer inherits the host's environment, which can configure a registry or a proxy.
async fn install(
    workspace: &Workspace,
    interpreter: &Interpreter,
    directory: &Path,
) -> io::Result<()> {
    let staged = workspace.temporary()?;
    let (tool, mut command) = if interpreter.language == Language::Node {
        let mut npm = Command::new("npm");
        npm.arg("install").args(NODE_PACKAGES.lines());
        npm.args([
            "--ignore-scripts",
            "--no-audit",
            "--no-fund",
            "--fetch-retries=0",
            "--loglevel=error",
            "--prefix",
        ]);
        ("npm", npm)
    } else {
        let mut pip = Command::new(&interpreter.program);
        pip.args([
            "-m",
            "pip",
            "install",
            "boto3>=1.28,<2",
            "--only-binary=:all:",
            "--retries=1",
            "-qq",
            "--target",
        ]);
        ("pip", pip)
    };
    command
        .arg(&staged.path)
        .current_dir(&staged.path)
        .stdin(Stdio::null())
        .kill_on_drop(true);
    let output = timeout(SDK_INSTALL_MAX, command.output()).await?;
    let output = output.map_err(|error| io::Error::other(format!("{tool}: {error}")))?;
    if !output.status.success() {
        let errors = String::from_utf8_lossy(&output.stderr);
        return Err(io::Error::other(
            errors.lines().next().unwrap_or(tool).to_owned(),
        ));
    }
    fs::rename(&staged.path, directory)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(scan: fn(&[u8], &mut Imports), source: &str) -> Vec<&'static str> {
        let mut imports = Imports::new();
        scan(source.as_bytes(), &mut imports);
        imports.into_iter().map(|(_, package)| package).collect()
    }

    #[test]
    fn finds_python_imports() {
        let source = "import json, boto3\r\n  from botocore.config import Config\n# import urllib3\njmespath = 1";
        assert_eq!(found(scan_python, source), ["boto3", "botocore"]);
    }

    #[test]
    fn finds_node_imports_but_not_bundled_copies() {
        let source = r#"@aws-sdk/ require('@aws-sdk/client-s3');import{a}from"@aws-sdk/client-cloudwatch-logs";x={name:"@aws-sdk/client-sqs"}"#;
        assert_eq!(
            found(scan_node, source),
            ["@aws-sdk/client-cloudwatch-logs", "@aws-sdk/client-s3"]
        );
        assert_eq!(
            found(scan_node, "name = `@aws-sdk/client-${service}`").len(),
            NODE_PACKAGES.lines().count()
        );
    }
}
