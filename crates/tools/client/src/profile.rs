//! Parses AWS's shared `config` and `credentials` files. Errors never quote a line, because it may hold a secret.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use configparser::ini::{Ini, IniDefault};

use crate::error::Error;
use crate::limits::FILE_BYTES_MAX;

/// The profile that is used if none is selected.
pub(crate) const DEFAULT: &str = "default";
/// Maximum length of a key, which each of its nested keys repeats.
const KEY_BYTES_MAX: usize = 128;

/// A section's non-empty values by lower-case key. A nested key is `parent.key`.
pub type Section = BTreeMap<String, String>;
/// Sections by their header as the config file spells it: `profile NAME` or `services NAME`.
pub type Sections = BTreeMap<String, Section>;

/// The two files differ in their section headers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    /// `[profile NAME]` and `[default]`.
    Config,
    /// `[NAME]`. Lines without a value are skipped.
    Credentials,
}

/// Merges a file into `sections`; later values win. As in the AWS CLI, an indented line continues the previous
/// value. The error identifies a malformed line.
pub fn parse(text: &str, kind: FileKind, sections: &mut Sections) -> Result<(), String> {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let mut syntax = IniDefault::default();
    syntax.default_section.clear();
    syntax.case_sensitive = true;
    syntax.multiline = true;
    syntax.enable_inline_comments = false;
    for (header, entries) in Ini::new_from_defaults(syntax).read(text.clone())? {
        let section = sections.entry(section_name(&header, kind)).or_default();
        for (key, value) in entries {
            let is_valid = !header.is_empty() && key.len() <= KEY_BYTES_MAX && !key.contains(' ');
            match (value.filter(|_| is_valid), kind) {
                (Some(value), _) => insert(section, &key, &value),
                (None, FileKind::Credentials) => {}
                (None, FileKind::Config) => {
                    let before = text
                        .lines()
                        .take_while(|line| !line.trim().starts_with(&key));
                    let line = before.count() + 1;
                    return Err(format!(
                        "line {line}: expected `[section]`, or `key = value` inside a section"
                    ));
                }
            }
        }
    }
    Ok(())
}

/// Inserts a value, or the nested keys that start on the line after `key =`.
fn insert(section: &mut Section, key: &str, value: &str) {
    if let Some((first, nested)) = value.split_once('\n')
        && (first.is_empty() || first.starts_with(['#', ';']))
    {
        for (name, value) in nested.lines().filter_map(|line| line.split_once('=')) {
            insert(section, &format!("{key}.{}", name.trim()), value.trim());
        }
        return;
    }
    // As in the SDKs, only whitespace starts a comment, whereas the library would also cut a secret at `#`. The shell handles
    // the comment of a command.
    let key = key.to_ascii_lowercase();
    let mut prefixes = value.match_indices(['#', ';']).map(|(at, _)| &value[..at]);
    let before_comment = prefixes.find(|prefix| prefix.is_empty() || prefix.ends_with([' ', '\t']));
    let value = before_comment
        .filter(|_| key != "credential_process")
        .unwrap_or(value)
        .trim();
    if !value.is_empty() {
        section.insert(key, value.to_owned());
    }
}

fn section_name(header: &str, kind: FileKind) -> String {
    if kind == FileKind::Credentials || header == DEFAULT {
        return format!("profile {header}");
    }
    let (prefix, name) = header
        .split_once(char::is_whitespace)
        .unwrap_or((header, ""));
    format!("{prefix} {}", name.trim().trim_matches(['"', '\'']))
}

/// Reads a text file of at most [`FILE_BYTES_MAX`] bytes.
pub(crate) fn read_text(path: &Path) -> io::Result<String> {
    levada_types::read_text_from(File::open(path)?, FILE_BYTES_MAX)
}

/// A profile's name, and the files that may define it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Profile {
    pub(crate) name: String,
    pub(crate) files: Vec<(PathBuf, FileKind)>,
    /// Values that are given directly instead of in a file.
    pub(crate) values: Section,
    /// Whether the user selected it. Otherwise it may be meant for AWS itself, and must not make a command fail.
    pub(crate) is_selected: bool,
}

impl Profile {
    /// Reads the files. A missing file is empty.
    pub(crate) fn read(&self) -> Result<Sections, Error> {
        let mut sections = Sections::new();
        for (path, kind) in &self.files {
            let failed =
                |cause| Error::Invalid(format!("failed to read {}: {cause}", path.display()));
            match read_text(path) {
                Ok(text) => parse(&text, *kind, &mut sections).map_err(failed)?,
                Err(error)
                    if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {}
                Err(error) => return Err(failed(error.to_string())),
            }
        }
        if !self.values.is_empty() {
            sections.insert(format!("profile {}", self.name), self.values.clone());
        }
        if !self.is_selected {
            sections.entry(format!("profile {DEFAULT}")).or_default();
        }
        Ok(sections)
    }

    /// Looks up a profile in what [`Self::read`] returned.
    pub(crate) fn section<'a>(
        &self,
        sections: &'a Sections,
        name: &str,
    ) -> Result<&'a Section, Error> {
        sections.get(&format!("profile {name}")).ok_or_else(|| {
            let mut expected: Vec<_> = self
                .files
                .iter()
                .map(|(path, kind)| match kind {
                    FileKind::Config => format!("[profile {name}] in {}", path.display()),
                    FileKind::Credentials => format!("[{name}] in {}", path.display()),
                })
                .collect();
            if expected.is_empty() {
                expected.push("HOME or AWS_CONFIG_FILE to be set".to_owned());
            }
            Error::Invalid(format!(
                "profile {name:?} was not found: expected {}",
                expected.join(" or ")
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    fn config(text: &str) -> Result<Sections, String> {
        let mut sections = Sections::new();
        parse(text, FileKind::Config, &mut sections).map(|()| sections)
    }

    #[test]
    fn malformed_lines_are_reported_by_number() {
        for (text, line) in [
            ("region = hush", 1),
            ("#\r\n[hush", 2),
            ("[default]\n\nendpoint_url https://hush", 3),
            ("[default]\nhush", 2),
        ] {
            let error = config(text).unwrap_err();
            assert!(
                error.starts_with(&format!("line {line}: ")) && !error.contains("hush"),
                "{error}"
            );
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn layout_does_not_change_values(
            values in prop::collection::btree_map("[a-z_]{1,9}", "[a-zA-Z/+][!-~é]{0,20}", 1..6),
            indent in "[ \t]{0,2}",
            separator in " ?[=:] ?",
            end in "( [#;] a=b)?(\n|\r\n|\r)(\n|; c\n)?",
        ) {
            let mut text = format!("[ profile  \"a b\" ]{end}");
            let mut expected = values.clone();
            let mut nested = format!("{indent}s3 ={end}");
            for (key, value) in &values {
                text += &format!("{indent}{}{separator}{value}{end}", key.to_uppercase());
                nested += &format!("{indent} {key} = nested{end}");
                expected.insert(format!("s3.{key}"), "nested".to_owned());
            }
            prop_assert_eq!(&config(&(text + &nested)).unwrap()["profile a b"], &expected);
        }
    }
}
