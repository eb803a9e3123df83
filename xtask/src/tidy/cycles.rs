//! Limits import cycles between the files of a crate.
//!
//! Changing one file of a cycle requires understanding all of them. A cycle may therefore have at most [`FILES_MAX`]
//! files, unless it is in [`EXCEPTIONS`], and the crates in [`ACYCLIC`] may have none. A file's dependencies are read
//! from its text: its imports from the same crate, followed through re-exports, and the paths in its code. Tests are
//! exempt.

use std::collections::{BTreeMap, BTreeSet};

use super::source::{module_of, production_code};

/// Maximum number of files in a cycle.
const FILES_MAX: usize = 6;

/// Larger cycles that are allowed: (one file of the cycle, its maximum number of files, the reason).
const EXCEPTIONS: &[(&str, usize, &str)] = &[
    (
        "crates/core/cluster/src/cluster.rs",
        9,
        "the cluster's operations start work that its background tasks finish",
    ),
    (
        "crates/platform/host/src/host.rs",
        8,
        "the host owns the services, and each trait that they implement receives the host",
    ),
];

/// Crates that may have no cycle at all, neither of files nor of top-level modules.
const ACYCLIC: &[&str] = &["core/broker"];

/// The path of a module or an item, relative to the crate root.
type ItemPath = Vec<String>;

#[derive(Default)]
struct Module {
    file: String,
    /// The names that it imports from the same crate. A glob's name is `*` followed by its path.
    names: BTreeMap<String, ItemPath>,
    /// The names that it defines.
    defined: BTreeSet<String>,
    /// The paths in the same crate that it depends on.
    imports: Vec<ItemPath>,
    /// Whether it declares a generated module. Generated files are not read, so names that it does not define belong to that.
    has_generated_module: bool,
}

type Modules = BTreeMap<ItemPath, Module>;

/// The direct imports of each file or module. Every imported name is also a key.
type Graph = BTreeMap<String, BTreeSet<String>>;

/// Checks `(path, text)` pairs, and returns the findings.
pub(super) fn check(files: &[(String, String)]) -> Vec<String> {
    let mut crates: BTreeMap<&str, Vec<(ItemPath, &str, &str)>> = BTreeMap::new();
    for (path, text) in files {
        if let Some((name, module_path)) = module_of(path) {
            crates
                .entry(name)
                .or_default()
                .push((module_path, path, text));
        }
    }
    let (mut findings, mut limited) = (Vec::new(), Vec::new());
    for (name, files) in &crates {
        let modules = modules(files);
        if ACYCLIC.contains(name) {
            findings.extend(check_acyclic(name, &modules));
        } else {
            limited.extend(file_cycles(&modules));
        }
    }
    findings.extend(check_limits(&limited, EXCEPTIONS));
    findings
}

fn check_acyclic(name: &str, modules: &Modules) -> Vec<String> {
    let files = file_cycles(modules)
        .into_iter()
        .map(|cycle| ("files", cycle));
    let top_level = top_level_cycles(modules).into_iter();
    files
        .chain(top_level.map(|cycle| ("modules", cycle)))
        .map(|(kind, cycle)| {
            format!(
                "crates/{name} must have no import cycle, but these {kind} form one: {}",
                cycle.join(" ")
            )
        })
        .collect()
}

fn check_limits(found: &[Vec<String>], exceptions: &[(&str, usize, &str)]) -> Vec<String> {
    let listed = |cycle: &[String]| {
        let entry = exceptions
            .iter()
            .find(|(file, ..)| cycle.iter().any(|path| path == file));
        entry.map_or(FILES_MAX, |(_, max, _)| *max)
    };
    let too_large = found
        .iter()
        .filter(|cycle| cycle.len() > listed(cycle))
        .map(|cycle| {
            format!(
                "{} files form an import cycle, and the limit is {}: {}",
                cycle.len(),
                listed(cycle),
                cycle.join(" ")
            )
        });
    let smaller = exceptions.iter().filter(|(file, max, _)| {
        let now = found
            .iter()
            .find(|cycle| cycle.iter().any(|path| path == file));
        now.map_or(0, Vec::len) < *max
    });
    let smaller = smaller.map(|(file, ..)| {
        format!("{file}: its import cycle has shrunk; lower its limit in xtask/src/tidy/cycles.rs")
    });
    too_large.chain(smaller).collect()
}

fn modules(files: &[(ItemPath, &str, &str)]) -> Modules {
    let module_paths: BTreeSet<&ItemPath> =
        files.iter().map(|(module_path, ..)| module_path).collect();
    let read = |(module_path, path, text): &(ItemPath, &str, &str)| {
        let text = text.split("#[cfg(test)]\nmod ").next().unwrap_or(text);
        let module = read(module_path, &production_code(text), &module_paths);
        (
            module_path.clone(),
            Module {
                file: (*path).to_owned(),
                ..module
            },
        )
    };
    files.iter().map(read).collect()
}

fn read(module_path: &ItemPath, code: &str, module_paths: &BTreeSet<&ItemPath>) -> Module {
    let mut module = Module {
        has_generated_module: code.contains("/generated/"),
        ..Module::default()
    };
    let mut body = String::new();
    for statement in code.split_inclusive(';') {
        let Some(at) = statement.rfind("use ").filter(|at| {
            // In an import, only a visibility can precede `use` on its line.
            let before = statement[..*at].rsplit('\n').next().unwrap_or("").trim();
            before.is_empty() || (before.starts_with("pub") && !before.contains('{'))
        }) else {
            body.push_str(statement);
            continue;
        };
        let line = statement[..at].rsplit('\n').next().unwrap_or("");
        body.push_str(&statement[..at]);
        let tree = statement[at + "use ".len()..].trim_end_matches(';');
        for (name, path) in leaves(tree, &[]) {
            if let Some(path) = absolute_path(module_path, &path, module_paths) {
                if !line.contains("pub") {
                    module.imports.push(path.clone());
                }
                let name = if name == "*" {
                    format!("*{}", path.join("::"))
                } else {
                    name
                };
                module.names.insert(name, path);
            }
        }
    }
    let words = words(&body);
    for pair in words.windows(2) {
        if matches!(
            pair[0].as_str(),
            "struct" | "enum" | "trait" | "type" | "fn" | "const" | "static"
        ) {
            module.defined.insert(pair[1].clone());
        }
    }
    let paths = words.iter().filter(|word| word.contains("::"));
    for path in paths {
        let path: ItemPath = path.split("::").map(str::to_owned).collect();
        if !module.names.contains_key(&path[0]) {
            module
                .imports
                .extend(absolute_path(module_path, &path, module_paths));
        }
    }
    module
}

/// Splits code into identifiers and paths.
fn words(text: &str) -> Vec<String> {
    let is_word = |c: char| c.is_alphanumeric() || c == '_' || c == ':';
    let words = text
        .split(|c| !is_word(c))
        .map(|word| word.trim_matches(':'));
    words
        .filter(|word| !word.is_empty())
        .map(str::to_owned)
        .collect()
}

/// Flattens a `use` tree into the imported names and their paths.
fn leaves(tree: &str, before: &[String]) -> Vec<(String, ItemPath)> {
    let tree = tree.trim();
    let segments = |text: &str| {
        text.split("::")
            .map(|segment| segment.trim().to_owned())
            .filter(|segment| !segment.is_empty())
            .collect::<ItemPath>()
    };
    if let Some((head, group)) = tree.split_once('{') {
        let before = [before, &segments(head)].concat();
        let group = group.trim_end().strip_suffix('}').unwrap_or(group);
        let (mut depth, mut start, mut found) = (0, 0, Vec::new());
        for (at, c) in group.char_indices().chain([(group.len(), ',')]) {
            match c {
                '{' => depth += 1,
                '}' => depth -= 1,
                ',' if depth == 0 => {
                    found.extend(leaves(&group[start..at], &before));
                    start = (at + 1).min(group.len());
                }
                _ => {}
            }
        }
        return found;
    }
    let (path, alias) = tree.split_once(" as ").unwrap_or((tree, ""));
    let mut path = [before, &segments(path)].concat();
    if path.last().is_some_and(|last| last == "self") {
        path.pop();
    }
    let Some(last) = path.last() else {
        return Vec::new();
    };
    let name = if alias.is_empty() {
        last.clone()
    } else {
        alias.trim().to_owned()
    };
    vec![(name, path)]
}

/// Resolves a path relative to the crate root. Returns `None` if it refers to another crate.
fn absolute_path(
    from: &ItemPath,
    path: &[String],
    module_paths: &BTreeSet<&ItemPath>,
) -> Option<ItemPath> {
    let (mut base, mut rest) = (from.clone(), path);
    match rest.first()?.as_str() {
        "crate" => return Some(rest[1..].to_vec()),
        "self" => rest = &rest[1..],
        "super" => {
            while rest.first().is_some_and(|segment| segment == "super") {
                base.pop();
                rest = &rest[1..];
            }
        }
        child => {
            base.push(child.to_owned());
            let is_child = module_paths.contains(&base);
            base.pop();
            if !is_child {
                return None;
            }
        }
    }
    Some([&base, rest].concat())
}

/// The module that defines the item at `path`, following at most `steps` re-exports.
fn owner(modules: &Modules, path: &[String], steps: usize) -> Option<ItemPath> {
    let known = (0..=path.len())
        .rev()
        .find(|len| modules.contains_key(&path[..*len]))?;
    let (module_path, rest) = path.split_at(known);
    let module = &modules[module_path];
    let here = Some(module_path.to_vec());
    let Some(name) = rest.first().filter(|_| steps > 0) else {
        return here;
    };
    if let Some(from) = module.names.get(name) {
        return owner(modules, &[from, &rest[1..]].concat(), steps - 1).or(here);
    }
    let globs = module
        .names
        .iter()
        .filter(|(name, _)| name.starts_with('*'));
    let mut globs = globs.map(|(_, path)| path[..path.len() - 1].to_vec());
    globs
        .find(|glob| {
            modules
                .get(glob)
                .is_some_and(|module| module.defined.contains(name))
        })
        .or(here.filter(|_| !module.has_generated_module || module.defined.contains(name)))
}

/// The files of each import cycle.
fn file_cycles(modules: &Modules) -> Vec<Vec<String>> {
    strong_components(&import_graph(modules, |path| &modules[path].file))
}

/// The top-level modules of each import cycle. A folder counts as one module.
fn top_level_cycles(modules: &Modules) -> Vec<Vec<String>> {
    strong_components(&import_graph(modules, |path| {
        path.first().map_or("crate", String::as_str)
    }))
}

/// Modules with the same `label` become one vertex.
fn import_graph<'a>(modules: &'a Modules, label: impl Fn(&'a ItemPath) -> &'a str) -> Graph {
    /// The longest chain of re-exports that is followed.
    const STEPS_MAX: usize = 8;
    let mut graph = Graph::new();
    for (path, module) in modules {
        let from = label(path);
        let imports = module
            .imports
            .iter()
            .filter_map(|import| modules.get_key_value(&owner(modules, import, STEPS_MAX)?))
            .map(|(import, _)| label(import))
            .filter(|to| *to != from);
        let edges = graph.entry(from.to_owned()).or_default();
        edges.extend(imports.map(str::to_owned));
    }
    graph
}

/// The strongly connected components that have more than one vertex.
fn strong_components(graph: &Graph) -> Vec<Vec<String>> {
    let reachable_from = |start: &String| {
        let (mut reached, mut next) = (BTreeSet::new(), vec![start]);
        while let Some(vertex) = next.pop() {
            for other in &graph[vertex] {
                if reached.insert(other) {
                    next.push(other);
                }
            }
        }
        reached
    };
    let reachable: BTreeMap<&String, BTreeSet<&String>> = graph
        .keys()
        .map(|vertex| (vertex, reachable_from(vertex)))
        .collect();
    let mut found: BTreeSet<Vec<String>> = BTreeSet::new();
    for (vertex, others) in &reachable {
        let cycle: Vec<String> = others
            .iter()
            .filter(|other| reachable[*other].contains(vertex))
            .map(|other| (*other).clone())
            .collect();
        if cycle.len() > 1 {
            found.insert(cycle);
        }
    }
    found.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files(texts: &[(&str, &str)]) -> Vec<(String, String)> {
        let files = texts.iter().map(|(path, text)| {
            (
                format!("crates/services/a/src/{path}.rs"),
                (*text).to_owned(),
            )
        });
        files.collect()
    }

    fn found(texts: &[(&str, &str)]) -> Vec<Vec<String>> {
        let files = files(texts);
        let files: Vec<_> = files
            .iter()
            .map(|(path, text)| (module_of(path).unwrap().1, &**path, &**text))
            .collect();
        file_cycles(&modules(&files))
    }

    #[test]
    fn cycle_is_found_through_re_exports_globs_and_paths() {
        let texts = [
            (
                "lib",
                "mod b;\nmod c;\nmod d;\nmod e;\npub use b::{B, Other as Name};\npub use d::*;",
            ),
            (
                "b",
                "use crate::c::{\n    self, C, // a comment\n};\npub struct B;\npub struct Other;",
            ),
            ("c", "struct C;\nfn f() { crate::Name; super::D }"),
            (
                "d",
                "pub struct D;\n#[cfg(test)]\nmod tests { use crate::b::B; }",
            ),
            ("e", "use super::B;"),
        ];
        assert_eq!(
            found(&texts),
            [["crates/services/a/src/b.rs", "crates/services/a/src/c.rs"]]
        );
    }

    #[test]
    fn parent_and_child_form_a_cycle_only_if_both_import_each_other() {
        let below = [
            ("x/mod", "mod y;\nfn call() { y::call() }\nconst N: u8 = 1;"),
            ("x/y", "use super::N;\npub fn call() {}"),
        ];
        assert_eq!(found(&below).len(), 1);
        let apart = [
            ("x/mod", "mod y;\nfn call() { y::call() }"),
            ("x/y", "pub fn call() {}"),
        ];
        assert_eq!(found(&apart).len(), 0);
    }

    #[test]
    fn importing_a_generated_name_through_the_parent_is_no_cycle() {
        let parent = "#[path = \"../generated/a.rs\"]\nmod a;\npub use a::*;\nmod y;\nfn call() { y::call() }\nconst N: u8 = 1;";
        assert_eq!(
            found(&[("x/mod", parent), ("x/y", "use super::Shape;")]).len(),
            0
        );
        assert_eq!(
            found(&[("x/mod", parent), ("x/y", "use super::N;")]).len(),
            1
        );
    }

    #[test]
    fn acyclic_crate_rejects_any_cycle_of_files_or_top_level_modules() {
        let findings = |texts: &[(&str, &str)]| {
            let files: Vec<_> = texts
                .iter()
                .map(|(path, text)| {
                    (
                        format!("crates/{}/src/{path}.rs", ACYCLIC[0]),
                        (*text).to_owned(),
                    )
                })
                .collect();
            let mut findings = check(&files);
            findings.retain(|finding| finding.contains("must have no import cycle"));
            findings
        };
        let files = findings(&[("a/x", "use super::y::Y;"), ("a/y", "use super::x::X;")]);
        assert!(matches!(&files[..], [one] if one.contains("these files form one")));
        let folders = [
            ("a/x", "use crate::b::B;"),
            ("a/y", ""),
            ("b", "use crate::a::y::Y;"),
        ];
        assert!(matches!(&findings(&folders)[..], [one] if one.ends_with("modules form one: a b")));
        assert!(findings(&folders[..2]).is_empty());
    }

    #[test]
    fn oversized_cycles_and_outdated_exceptions_are_reported() {
        let cycle = |len: usize| vec![(0..len).map(|n| format!("{n}")).collect::<Vec<_>>()];
        assert!(check_limits(&cycle(FILES_MAX), &[]).is_empty());
        assert!(
            check_limits(&cycle(FILES_MAX + 1), &[])[0].contains("7 files form an import cycle")
        );
        assert!(check_limits(&cycle(9), &[("3", 9, "")]).is_empty());
        assert!(check_limits(&cycle(8), &[("3", 9, "")])[0].contains("has shrunk"));
    }
}
