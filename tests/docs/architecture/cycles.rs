//! No import cycles between files.

use std::collections::{BTreeMap, BTreeSet};

use super::{CRATES, Source, assert_none, root, sources};

/// The paths that a `use` names: `a::{b, c::{d, e}}` is `a::b`, `a::c::d` and `a::c::e`.
fn expanded(tree: &str) -> Vec<String> {
    let Some((before, rest)) = tree.split_once('{') else { return vec![tree.trim().to_owned()] };
    let inner = rest.rsplit_once('}').map_or(rest, |(inner, _)| inner);
    let mut depth = 0;
    let parts = inner.split(|c: char| {
        depth += i32::from(c == '{') - i32::from(c == '}');
        c == ',' && depth == 0
    });
    let parts = parts.filter(|part| !part.trim().is_empty());
    parts.flat_map(expanded).map(|path| format!("{}{path}", before.trim())).collect()
}

/// The module of a file in a source directory, such as `network::state`.
fn module_path(source: &Source, directory: &str) -> Vec<String> {
    let below = source.path.strip_prefix(root().join(directory)).unwrap().with_extension("");
    below.iter().map(|part| part.to_str().unwrap().to_owned()).collect()
}

/// The file that a path in the file `own` leads to; empty for other crates.
fn file_of(own: &[String], path: &str, modules: &BTreeSet<Vec<String>>) -> Vec<String> {
    let steps: Vec<&str> = path.split("::").collect();
    let ups = steps.iter().take_while(|step| **step == "super").count();
    let mut target = match steps.first() {
        Some(&"crate") => Vec::new(),
        _ => own[..own.len() - ups].to_vec(),
    };
    target.extend(
        steps
            .iter()
            .filter(|step| !["crate", "super"].contains(step))
            .map(|step| (*step).to_owned()),
    );
    while !target.is_empty() && !modules.contains(&target) {
        target.pop();
    }
    target
}

/// A module may use its ancestors, which hold what their children share.
#[test]
fn there_are_no_import_cycles() {
    CRATES.into_iter().for_each(assert_no_cycles);
}

fn assert_no_cycles(directory: &str) {
    let module_path = |source| module_path(source, directory);
    let files = sources(directory);
    let modules: BTreeSet<Vec<String>> = files.iter().map(module_path).collect();
    let mut uses: BTreeMap<Vec<String>, BTreeSet<Vec<String>>> = BTreeMap::new();
    for file in &files {
        let own = module_path(file);
        let code = file.code();
        let trees = code.split(';').filter_map(|part| Some(part.rsplit_once("use ")?.1));
        for path in trees.flat_map(expanded) {
            let target = file_of(&own, &path, &modules);
            if !own.starts_with(&target) {
                uses.entry(own.clone()).or_default().insert(target);
            }
        }
    }
    // A file that uses none of those left, or is used by none of them, is in no circle: such
    // files are taken away, again and again.
    let mut left = uses;
    loop {
        let used: BTreeSet<Vec<String>> = left.values().flatten().cloned().collect();
        let all: BTreeSet<Vec<String>> = left.keys().cloned().collect();
        left.retain(|file, uses| used.contains(file) && uses.iter().any(|one| all.contains(one)));
        if left.len() == all.len() {
            break;
        }
    }
    let found: Vec<String> = left
        .iter()
        .map(|(file, used)| {
            let used = used.iter().filter(|one| left.contains_key(*one));
            let used: Vec<String> = used.map(|one| one.join("::")).collect();
            format!("{} uses {}", file.join("::"), used.join(", "))
        })
        .collect();
    assert_none("import cycles", &found);
}
