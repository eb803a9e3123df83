//! Parses AWS's shared `config` and `credentials` files. Errors never quote a line, because it may hold a secret.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use crate::error::Error;
use crate::limits::FILE_BYTES_MAX;

/// The profile that is used if none is selected.
pub(crate) const DEFAULT: &str = "default";
/// The length of a key that has nested keys, each of which repeats it.
const PARENT_BYTES_MAX: usize = 64;

/// A section's non-empty values by lower-case key. A nested key is `parent.key`.
pub type Section = BTreeMap<String, String>;
/// Sections by their header as the config file spells it: `profile NAME` or `services NAME`.
pub type Sections = BTreeMap<String, Section>;

/// The two files differ in their section headers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    /// `[profile NAME]` and `[default]`.
    Config,
    /// `[NAME]`. Malformed lines are skipped.
    Credentials,
}

/// Merges a file into `sections`; later values win. The error is the number of a malformed line.
pub fn parse(text: &str, kind: FileKind, sections: &mut Sections) -> Result<(), usize> {
    let mut section: Option<&mut Section> = None;
    // The indentation and name of the last key without a value.
    let mut parent: Option<(usize, String)> = None;
    for (raw, number) in text.lines().flat_map(|line| line.split('\r')).zip(1..) {
        let line = raw.trim();
        if line.is_empty() || line.starts_with(['#', ';']) {
            continue;
        }
        if let Some(header) = line.strip_prefix('[') {
            let (name, _comment) = header.split_once(']').ok_or(number)?;
            section = Some(sections.entry(section_name(name.trim(), kind)).or_default());
            parent = None;
            continue;
        }
        let pair = line
            .split_once(['=', ':'])
            .filter(|(key, _)| key.split_whitespace().count() == 1);
        let (Some(section), Some((key, value))) = (&mut section, pair) else {
            match kind {
                FileKind::Config => return Err(number),
                FileKind::Credentials => continue,
            }
        };
        let mut key = key.trim().to_ascii_lowercase();
        // The shell handles a command's comment, and knows what is quoted.
        let value = if key == "credential_process" {
            value.trim()
        } else {
            strip_comment(value)
        };
        let indent = raw.len() - raw.trim_start().len();
        match &parent {
            Some((outer, name)) if indent > *outer => key = format!("{name}.{key}"),
            _ if value.is_empty() && key.len() > PARENT_BYTES_MAX => return Err(number),
            _ => parent = value.is_empty().then(|| (indent, key.clone())),
        }
        if !value.is_empty() {
            section.insert(key, value.to_owned());
        }
    }
    Ok(())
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

/// A comment after a value is preceded by whitespace.
fn strip_comment(value: &str) -> &str {
    let mut prefixes = value
        .match_indices(['#', ';'])
        .map(|(index, _)| &value[..index]);
    prefixes
        .find(|prefix| prefix.ends_with([' ', '\t']))
        .unwrap_or(value)
        .trim()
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
                Ok(text) => parse(&text, *kind, &mut sections).map_err(|line| {
                    failed(format!(
                        "line {line}: expected `[section]`, or `key = value` inside a section"
                    ))
                })?,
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

    fn config(text: &str) -> Result<Sections, usize> {
        let mut sections = Sections::new();
        parse(text, FileKind::Config, &mut sections).map(|()| sections)
    }

    #[test]
    fn malformed_lines_are_reported_by_number() {
        assert_eq!(config("region = a"), Err(1));
        assert_eq!(config("#\r\n[default"), Err(2));
        assert_eq!(config("[default]\n\nendpoint_url https://a"), Err(3));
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
            for (key, value) in &values {
                text += &format!("{indent}{}{separator}{value}{end}", key.to_uppercase());
                text += &format!("{indent}s3 ={end}{indent} {key} = nested{end}");
                expected.insert(format!("s3.{key}"), "nested".to_owned());
            }
            prop_assert_eq!(&config(&text).unwrap()["profile a b"], &expected);
        }
    }
}
