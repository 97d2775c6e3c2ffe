//! No import cycles between files.

use std::collections::{BTreeMap, BTreeSet};

use super::{CRATES, Source, assert_none, root, sources};

/// The paths in a file's `use` declarations.
pub(super) fn imports(source: &Source) -> Vec<String> {
    let code = source.code();
    let trees = code.split(';').filter_map(|part| Some(part.rsplit_once("use ")?.1));
    trees.flat_map(expand_use_tree).collect()
}

/// Expands a `use` tree: `a::{b, c::{d, e}}` becomes `a::b`, `a::c::d` and `a::c::e`.
fn expand_use_tree(tree: &str) -> Vec<String> {
    let Some((before, rest)) = tree.split_once('{') else { return vec![tree.trim().to_owned()] };
    let inner = rest.rsplit_once('}').map_or(rest, |(inner, _)| inner);
    // Split at the commas that are not within nested braces.
    let mut depth = 0;
    let parts = inner.split(|c: char| {
        depth += i32::from(c == '{') - i32::from(c == '}');
        c == ',' && depth == 0
    });
    let parts = parts.filter(|part| !part.trim().is_empty());
    parts.flat_map(expand_use_tree).map(|path| format!("{}{path}", before.trim())).collect()
}

/// The segments of a file's module path, such as `["network", "state"]`.
fn module_path(source: &Source, directory: &str) -> Vec<String> {
    let relative = source.path.strip_prefix(root().join(directory)).unwrap().with_extension("");
    relative.iter().map(|part| part.to_str().unwrap().to_owned()).collect()
}

/// Finds the module that a `use` path in the module `importer` refers to. `modules` lists the
/// modules that have a file. A path into another crate resolves to `importer` itself.
fn resolve(importer: &[String], path: &str, modules: &BTreeSet<Vec<String>>) -> Vec<String> {
    let segments: Vec<&str> = path.split("::").collect();
    let super_count = segments.iter().take_while(|segment| **segment == "super").count();
    let mut target = match segments.first() {
        Some(&"crate") => Vec::new(),
        _ => importer[..importer.len() - super_count].to_vec(),
    };
    target.extend(
        segments
            .iter()
            .filter(|segment| !["crate", "super"].contains(segment))
            .map(|segment| (*segment).to_owned()),
    );
    // Drop the trailing segments that name items or inline modules.
    while !target.is_empty() && !modules.contains(&target) {
        target.pop();
    }
    target
}

/// Imports of a module's own ancestors do not count, because those hold shared definitions.
#[test]
fn no_import_cycles() {
    CRATES.into_iter().for_each(assert_no_cycles);
}

fn assert_no_cycles(directory: &str) {
    let module_path = |source| module_path(source, directory);
    let files = sources(directory);
    let modules: BTreeSet<Vec<String>> = files.iter().map(module_path).collect();
    // Maps each module to the modules that it imports.
    let mut uses: BTreeMap<Vec<String>, BTreeSet<Vec<String>>> = BTreeMap::new();
    for file in &files {
        let importer = module_path(file);
        for path in imports(file) {
            let target = resolve(&importer, &path, &modules);
            if !importer.starts_with(&target) {
                uses.entry(importer.clone()).or_default().insert(target);
            }
        }
    }
    // Repeatedly remove the files that have no incoming or no outgoing import among those that
    // remain. Any files left at the end are in a cycle or connect two cycles.
    let mut remaining = uses;
    loop {
        let imported: BTreeSet<Vec<String>> = remaining.values().flatten().cloned().collect();
        let candidates: BTreeSet<Vec<String>> = remaining.keys().cloned().collect();
        remaining.retain(|file, uses| {
            imported.contains(file) && uses.iter().any(|module| candidates.contains(module))
        });
        if remaining.len() == candidates.len() {
            break;
        }
    }
    let found: Vec<String> = remaining
        .iter()
        .map(|(file, used)| {
            let used = used.iter().filter(|module| remaining.contains_key(*module));
            let used: Vec<String> = used.map(|module| module.join("::")).collect();
            format!("{} uses {}", file.join("::"), used.join(", "))
        })
        .collect();
    assert_none("import cycles", &found);
}
