//! Translates between the host's directories and the paths that a function has on AWS.

use std::path::{Path, PathBuf};

pub(crate) const TASK_ROOT: &str = "/var/task";
pub(super) const LAYERS_ROOT: &str = "/opt";
/// Separates paths in lists and in command-line options.
const DELIMITERS: [char; 5] = [':', ' ', '=', '"', ','];

/// The host's directories of one deployment.
pub(super) struct Paths {
    pub(super) task: PathBuf,
    pub(super) layers: PathBuf,
    pub(super) clients: PathBuf,
    pub(super) sdks: PathBuf,
}

impl Paths {
    /// Each directory with its path in a sandbox. The task is last, because a reloaded directory can contain the others.
    pub(super) fn pairs(&self) -> impl Iterator<Item = (&Path, &'static str)> {
        [
            (&*self.layers, LAYERS_ROOT),
            (&self.clients, "/var/runtime"),
            (&self.sdks, "/var/sdk"),
            (&self.task, TASK_ROOT),
        ]
        .into_iter()
    }

    /// Translates a path, or a list of paths, for a sandboxed function.
    pub(super) fn to_sandbox(&self, list: &str) -> String {
        let translate = |path: &str| {
            let translated = self.pairs().find_map(|(source, target)| {
                Some(format!("{target}{}", below(path, source.to_str()?)?))
            });
            translated.unwrap_or_else(|| path.to_owned())
        };
        list.split(':').map(translate).collect::<Vec<_>>().join(":")
    }

    /// Translates the paths in a setting for a function without a sandbox. A path that the function lacks may be the host's.
    pub(super) fn to_host(&self, setting: &str) -> String {
        let translate = |part: &str| {
            let path = part.trim_end_matches(DELIMITERS);
            let translated = self.pairs().find_map(|(source, target)| {
                Some(format!("{}{}", source.to_str()?, below(path, target)?))
            });
            let existing = translated.filter(|path| {
                ["", ".js"]
                    .iter()
                    .any(|suffix| Path::new(&format!("{path}{suffix}")).exists())
            });
            existing.map_or_else(
                || part.to_owned(),
                |existing| existing + &part[path.len()..],
            )
        };
        setting.split_inclusive(DELIMITERS).map(translate).collect()
    }
}

/// The rest of a path within `directory`.
fn below<'a>(path: &'a str, directory: &str) -> Option<&'a str> {
    path.strip_prefix(directory)
        .filter(|rest| rest.is_empty() || rest.starts_with('/'))
}
