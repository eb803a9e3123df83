//! A host's files. Downloaded SDKs persist in `CACHE/sdk`. Everything else is in `CACHE/hosts/ID`, which is locked while the host
//! runs, and deleted when it exits or, after a crash, when the next host starts.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use levada_types::hex;

const JAVA_RUNTIME: &[u8] = include_bytes!("../../runtimes/java_runtime.jar");
const FILES: [(&str, &[u8]); 4] = [
    (
        "python_runtime.py",
        include_bytes!("../../runtimes/python_runtime.py"),
    ),
    (
        "node_runtime.cjs",
        include_bytes!("../../runtimes/node_runtime.cjs"),
    ),
    (
        "node_resolve.mjs",
        include_bytes!("../../runtimes/node_resolve.mjs"),
    ),
    ("java_runtime.jar", JAVA_RUNTIME),
];
const ID_BYTES: usize = 8;

pub(super) struct Workspace {
    /// Contains the runtime clients and all temporary directories.
    root: PathBuf,
    pub(super) clients: PathBuf,
    pub(super) sdks: PathBuf,
    _lock: File,
}

impl Workspace {
    pub(super) fn open(cache: &Path) -> io::Result<Self> {
        let hosts = create_private(&cache.join("hosts"))?;
        // Held until the new directory is locked, so that another starting host cannot delete it.
        let starting = File::open(&hosts)?;
        starting.lock()?;
        for entry in fs::read_dir(&hosts)? {
            let entry = entry?;
            let name = entry.file_name().into_encoded_bytes();
            let is_workspace = name.len() == 2 * ID_BYTES && name.iter().all(u8::is_ascii_hexdigit);
            if is_workspace && File::open(entry.path()).is_ok_and(|other| other.try_lock().is_ok())
            {
                remove(&entry.path());
            }
        }
        let root = create_private(&hosts.join(random_name()))?;
        let lock = File::open(&root)?;
        lock.lock()?;
        // Otherwise the manifest of a project that contains the cache would determine the module type of functions.
        fs::write(root.join("package.json"), "{}")?;
        let clients = create_private(&root.join("runtime"))?;
        for (name, content) in FILES {
            fs::write(clients.join(name), content)?;
        }
        Ok(Self {
            root,
            clients,
            sdks: create_private(&cache.join("sdk"))?,
            _lock: lock,
        })
    }

    pub(super) fn temporary(&self) -> io::Result<TempDir> {
        create_private(&self.root.join(random_name())).map(|path| TempDir { path })
    }

    /// Writes DER certificates to a PEM file, if there are any.
    pub(super) fn write_ca_bundle(&self, certificates: &[Vec<u8>]) -> io::Result<Option<PathBuf>> {
        if certificates.is_empty() {
            return Ok(None);
        }
        let mut pem = String::new();
        for der in certificates {
            let lines: Vec<_> = der.chunks(48).map(|line| STANDARD.encode(line)).collect();
            pem += &format!(
                "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n",
                lines.join("\n")
            );
        }
        let path = self.clients.join("ca-bundle.pem");
        fs::write(&path, pem)?;
        Ok(Some(path))
    }
}

impl Drop for Workspace {
    fn drop(&mut self) {
        remove(&self.root);
    }
}

/// A directory that is deleted in the background when dropped.
pub(super) struct TempDir {
    pub(super) path: PathBuf,
}

impl Drop for TempDir {
    fn drop(&mut self) {
        let path = std::mem::take(&mut self.path);
        // Without a runtime the host is exiting, and deletes its whole workspace.
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn_blocking(move || remove(&path));
        }
    }
}

fn random_name() -> String {
    hex(&rand::random::<[u8; ID_BYTES]>())
}

fn create_private(path: &Path) -> io::Result<PathBuf> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    path.canonicalize()
}

fn remove(path: &Path) {
    // The next host retries.
    let _ = fs::remove_dir_all(path);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_abandoned_workspaces_are_deleted() {
        let cache = tempfile::tempdir().unwrap();
        let running = Workspace::open(cache.path()).unwrap();
        let abandoned = create_private(&running.root.with_file_name(random_name())).unwrap();
        let unrelated = create_private(&running.root.with_file_name("notes")).unwrap();
        let _second = Workspace::open(cache.path()).unwrap();
        assert!(running.root.exists() && unrelated.exists() && !abandoned.exists());
    }

    #[test]
    fn the_jar_was_built_from_the_current_sources() {
        let mut jar = zip::ZipArchive::new(io::Cursor::new(JAVA_RUNTIME)).unwrap();
        for entry in fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/runtimes/java")).unwrap() {
            let entry = entry.unwrap();
            let name = entry.file_name().into_string().unwrap();
            if name.ends_with(".java") {
                let built = io::read_to_string(jar.by_name(&name).unwrap()).unwrap();
                assert!(
                    built == fs::read_to_string(entry.path()).unwrap(),
                    "{name} changed: run runtimes/java/build"
                );
            }
        }
    }
}
