//! File patterns as in a shell: `*`, `?`, `[a-z]`, `[!a]`, `{one,two}`, and `**` for directories of any depth. A
//! wildcard does not match a leading dot. Each search reads the file system again, as files come and go.
//!
//! The `glob` crate matches names. Its directory walk is not used, because it follows symbolic links and has no limits.

use std::fs;
use std::io;
use std::path::{Component as PathComponent, Path, PathBuf};

use glob::Pattern;

use crate::limits::{FILES_MAX, GLOB_BRACES_MAX, GLOB_DEPTH_MAX};

/// A pattern for absolute paths.
#[derive(Clone, Debug)]
pub(crate) struct Glob {
    text: String,
    /// The patterns that result from brace expansion.
    alternatives: Vec<Vec<Component>>,
}

#[derive(Clone, Debug)]
enum Component {
    Literal(String),
    Wild(Pattern),
    AnyDepth,
}

impl Glob {
    /// Reads a pattern. A relative one is taken from the working directory.
    pub(crate) fn new(text: &str) -> Result<Self, String> {
        let expanded = levada_client::expand_home(text.as_ref())
            .map_err(|expected| format!("invalid file pattern {text:?}: expected {expected}"))?;
        let absolute = std::path::absolute(expanded)
            .map_err(|e| format!("invalid file pattern {text:?}: {e}"))?;
        let Some(absolute) = absolute.to_str() else {
            return Err(format!(
                "cannot resolve {text:?}: the path of the working directory is not valid UTF-8"
            ));
        };
        if text.ends_with('/') {
            return Err(format!(
                "{text:?} is a directory; use {text}* to match the files in it"
            ));
        }
        let mut alternatives = Vec::new();
        expand_braces(absolute, &mut alternatives).map_err(|why| format!("{text:?}: {why}"))?;
        let alternatives = alternatives
            .iter()
            .map(|alternative| components(alternative))
            .collect::<Result<_, _>>()
            .map_err(|why| format!("{text:?}: {why}"))?;
        Ok(Self {
            text: absolute.to_owned(),
            alternatives,
        })
    }

    /// The pattern, absolute.
    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    /// Adds the files that match now, in the order of their names. Calls `problem` for directories that can't be read,
    /// but not for missing ones.
    pub(crate) fn find(&self, found: &mut Vec<PathBuf>, problem: &mut dyn FnMut(&Path, io::Error)) {
        for alternative in &self.alternatives {
            walk(&PathBuf::from("/"), alternative, 0, found, problem);
        }
    }
}

fn walk(
    directory: &Path,
    components: &[Component],
    depth: usize,
    found: &mut Vec<PathBuf>,
    problem: &mut dyn FnMut(&Path, io::Error),
) {
    let Some((first, rest)) = components.split_first() else {
        return;
    };
    if found.len() > FILES_MAX {
        return;
    }
    let mut step = |path: PathBuf, found: &mut Vec<PathBuf>| {
        if rest.is_empty() {
            if fs::metadata(&path).is_ok_and(|metadata| metadata.is_file()) {
                found.push(path);
            }
        } else {
            walk(&path, rest, depth, found, problem);
        }
    };
    match first {
        Component::Literal(name) => step(directory.join(name), found),
        Component::Wild(pattern) => match names(directory) {
            Ok(names) => {
                for name in names.iter().filter(|name| matches(pattern, name)) {
                    step(directory.join(name), found);
                }
            }
            Err(e) => report(directory, e, problem),
        },
        Component::AnyDepth => {
            walk(directory, rest, depth, found, problem);
            if depth >= GLOB_DEPTH_MAX {
                return;
            }
            match names(directory) {
                Ok(names) => {
                    for name in names.iter().filter(|name| !name.starts_with('.')) {
                        let path = directory.join(name);
                        // Do not follow symbolic links, which may form a cycle.
                        if fs::symlink_metadata(&path).is_ok_and(|metadata| metadata.is_dir()) {
                            walk(&path, components, depth + 1, found, problem);
                        }
                    }
                }
                Err(e) => report(directory, e, problem),
            }
        }
    }
}

fn report(directory: &Path, error: io::Error, problem: &mut dyn FnMut(&Path, io::Error)) {
    let is_absent = matches!(
        error.kind(),
        io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
    );
    if !is_absent {
        problem(directory, error);
    }
}

/// The names in a directory, sorted. Names that are not UTF-8 are left out, as no pattern can match them.
fn names(directory: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory)? {
        names.extend(entry?.file_name().into_string().ok());
    }
    names.sort();
    Ok(names)
}

fn expand_braces(text: &str, into: &mut Vec<String>) -> Result<(), String> {
    let Some(open) = text.find('{') else {
        into.push(text.to_owned());
        return if into.len() > GLOB_BRACES_MAX {
            Err(format!(
                "the braces in the pattern expand to more than {GLOB_BRACES_MAX} alternatives"
            ))
        } else {
            Ok(())
        };
    };
    let mut depth = 0_usize;
    let mut choices = Vec::new();
    let mut begin = open + 1;
    for (index, c) in text.char_indices().skip_while(|(index, _)| *index < open) {
        match c {
            '{' => depth += 1,
            ',' if depth == 1 => {
                choices.push(&text[begin..index]);
                begin = index + 1;
            }
            '}' if depth == 1 => {
                choices.push(&text[begin..index]);
                for choice in choices {
                    let one = format!("{}{choice}{}", &text[..open], &text[index + 1..]);
                    expand_braces(&one, into)?;
                }
                return Ok(());
            }
            '}' => depth -= 1,
            _ => {}
        }
    }
    Err("the file pattern has an unclosed `{`".to_owned())
}

fn components(text: &str) -> Result<Vec<Component>, String> {
    let mut components = Vec::new();
    for part in Path::new(text).components() {
        let name = match part {
            PathComponent::RootDir | PathComponent::CurDir | PathComponent::Prefix(_) => continue,
            PathComponent::ParentDir => "..",
            PathComponent::Normal(name) => name.to_str().unwrap_or_default(),
        };
        components.push(if name == "**" {
            Component::AnyDepth
        } else if name.contains(['*', '?', '[']) {
            Component::Wild(compile(name)?)
        } else {
            Component::Literal(name.to_owned())
        });
    }
    match components.last() {
        None | Some(Component::AnyDepth) => {
            Err("the pattern must end with a file name, not a directory".to_owned())
        }
        Some(_) => Ok(components),
    }
}

/// Compiles one path component. As in a shell, `[^a]` means `[!a]`, and `a**` means `a*`.
fn compile(name: &str) -> Result<Pattern, String> {
    let mut chars: Vec<char> = name.replace("[^", "[!").chars().collect();
    chars.dedup_by(|a, b| *a == '*' && *b == '*');
    Pattern::new(&String::from_iter(chars))
        .map_err(|_| "the file pattern has an unclosed `[`".to_owned())
}

fn matches(pattern: &Pattern, name: &str) -> bool {
    (!name.starts_with('.') || pattern.as_str().starts_with('.')) && pattern.matches(name)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn fits(pattern: &str, name: &str) -> bool {
        matches(&compile(pattern).unwrap(), name)
    }

    #[test]
    fn names_match_as_in_a_shell() {
        for (pattern, good, bad) in [
            ("*.log", "a.log", "a.log.1"),
            ("app.log*", "app.log.1", "xapp.log"),
            ("a?c", "abc", "abbc"),
            ("[a-c]x", "bx", "dx"),
            ("[!a-c]x", "dx", "bx"),
            ("[^a-c]?", "dé", "bé"),
            ("[]a]", "]", "b"),
            ("*", "a", ".a"),
            (".*", ".a", "a"),
            ("*a*b*", "xaxbx", "xbxax"),
        ] {
            assert!(fits(pattern, good), "{pattern} {good}");
            assert!(!fits(pattern, bad), "{pattern} {bad}");
        }
    }

    proptest! {
        #[test]
        fn glob_matches_like_equivalent_regex(pattern in "[ab*?]{0,8}", name in "[ab]{0,10}") {
            let expression = pattern.replace('*', ".*").replace('?', ".");
            let expression = regex::Regex::new(&format!("^{expression}$")).unwrap();
            prop_assert_eq!(fits(&pattern, &name), expression.is_match(&name));
        }
    }

    #[test]
    fn find_returns_only_regular_files() {
        let root = tempfile::tempdir().unwrap();
        for path in ["a/x.log", "a/b/y.log", "c/z.txt", "a/.hidden.log"] {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "").unwrap();
        }
        fs::create_dir(root.path().join("a/directory.log")).unwrap();
        let find = |pattern: &str| {
            let mut found = Vec::new();
            let text = format!("{}/{pattern}", root.path().display());
            Glob::new(&text)
                .unwrap()
                .find(&mut found, &mut |path, e| panic!("{path:?}: {e}"));
            let relative = found
                .iter()
                .map(|path| path.strip_prefix(root.path()).unwrap());
            relative
                .map(|path| path.to_str().unwrap().to_owned())
                .collect::<Vec<_>>()
        };
        assert_eq!(find("a/*.log"), ["a/x.log"]);
        assert_eq!(find("**/*.log"), ["a/x.log", "a/b/y.log"]);
        assert_eq!(find("{a,c}/*.{log,txt}"), ["a/x.log", "c/z.txt"]);
        assert_eq!(find("*/z.txt"), ["c/z.txt"]);
        assert_eq!(find("nowhere/*.log"), [""; 0]);
    }

    #[test]
    fn invalid_patterns_are_rejected() {
        for (pattern, why) in [
            ("/var/log/", "directory"),
            ("/var/log/**", "directory"),
            ("/var/{a", "unclosed `{`"),
            ("/var/[a", "unclosed `[`"),
        ] {
            let error = Glob::new(pattern).unwrap_err();
            assert!(error.contains(why) && error.contains(pattern), "{error}");
        }
    }
}
