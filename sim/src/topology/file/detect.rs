//! Detects the format of a text from its start. File names are unreliable, and a pipe has none.
//!
//! This module recognises formats that have a signature, including unsupported ones, so that the
//! error can name the format. `edge_list::lookalike` recognises formats that are just rows of
//! words.

use super::error::ImportError;
use super::format::FileFormat;
use super::{dot, gml, xml};

/// How much of a text, after its leading comments, is searched for signatures.
const HEAD_BYTES: usize = 4096;

/// The start of the first line, in lower case, and the name of each unsupported format.
const SIGNATURES: [(&str, &str); 20] = [
    ("*vertices", "Pajek"),
    ("*network", "Pajek"),
    ("*edges", "Pajek"),
    ("*arcs", "Pajek"),
    ("*node data", "Netdraw VNA"),
    ("*tie data", "Netdraw VNA"),
    ("*nodes", "Network Workbench"),
    ("leda.graph", "LEDA"),
    (">>graph6<<", "graph6"),
    (">>sparse6<<", "sparse6"),
    (">>digraph6<<", "digraph6"),
    ("nodedef>", "GDF"),
    ("(tlp ", "Tulip TLP"),
    ("\\documentclass", "LaTeX"),
    ("\\begin{", "LaTeX"),
    ("```", "a Markdown code block"),
    ("@prefix ", "RDF"),
    ("@startuml", "PlantUML"),
    ("version https://git-lfs", "a Git LFS pointer"),
    ("{\\rtf", "Rich Text"),
];

/// Returns the format of `text`, which comes from the file `name`.
pub(super) fn format(text: &str, name: &str) -> Result<FileFormat, ImportError> {
    let content = without_leading_comments(text);
    let head = content[..content.floor_char_boundary(HEAD_BYTES)].to_lowercase();

    if let Some(format) = unsupported(&head, name) {
        return Err(ImportError::Unsupported(format.into()));
    }
    if content.starts_with('<') {
        return xml::format(content);
    }
    Ok(match () {
        () if is_json(&head) => FileFormat::NodeLinkJson,
        () if dot::is_dot(content) => FileFormat::Dot,
        () if gml::is_gml(content) => FileFormat::Gml,
        () => FileFormat::EdgeList,
    })
}

fn without_leading_comments(text: &str) -> &str {
    let mut rest = text.trim_start();
    while rest.starts_with(['#', '%']) || rest.starts_with("//") || rest.starts_with("/*") {
        let after =
            if rest.starts_with("/*") { rest.split_once("*/") } else { rest.split_once('\n') };
        rest = after.map_or("", |(_, after)| after).trim_start();
    }
    rest
}

/// Names the format if it is a known, unsupported one. `head` is the start of a text after its
/// leading comments, in lower case. The extension of the file `name` is used as a last resort.
fn unsupported(head: &str, name: &str) -> Option<&'static str> {
    if let Some((_, format)) = SIGNATURES.into_iter().find(|(start, _)| head.starts_with(start)) {
        return Some(format);
    }

    let first = head.lines().next().unwrap_or_default().trim_end();
    let second = head.lines().nth(1).unwrap_or_default().trim();
    let words: Vec<&str> = first.split_whitespace().collect();
    let consists_of = |line: &str, set: &str| line.chars().all(|c| set.contains(c));
    let name = name.to_ascii_lowercase();
    let extension = name.trim_end_matches(".gz").rsplit_once('.').map(|(_, extension)| extension);

    Some(match words[..] {
        _ if is_dimacs(head) => "DIMACS",
        ["dl", ..] if head.contains("data:") || head.replace(' ', "").contains("n=") => "UCINET DL",
        // `graph LR` may also start a DOT graph named `LR`, but DOT has braces.
        ["graph" | "flowchart", "td" | "tb" | "bt" | "lr" | "rl" | "td;" | "lr;"]
            if (head.contains("--") && !head.contains('{')) || words[0] == "flowchart" =>
        {
            "Mermaid"
        }
        _ if first.starts_with(['╙', '╟']) => "a networkx text drawing",
        ["igraph", ..] if first.contains(" --") => "an igraph summary",
        _ if first.starts_with("<http") || first.starts_with("<urn:") => "RDF",
        _ if second.contains("|") && second.contains("--") && consists_of(second, "|-:+ ") => {
            "a Markdown table"
        }
        ["---"] => "YAML",
        _ if !is_json(head) && has_only_keys(head) => "YAML or an adjacency list",
        _ => match extension? {
            "yaml" | "yml" => "YAML",
            "sif" => "Cytoscape SIF",
            "lgl" => "LGL",
            "tgf" => "Trivial Graph Format",
            "g6" => "graph6",
            "s6" => "sparse6",
            "adjlist" => "an adjacency list",
            "metis" => "METIS",
            _ => return None,
        },
    })
}

/// Whether the first lines all start with a key, as in `a: b, c`, or an item of a list. A word that
/// ends in two colons is an IPv6 prefix instead.
fn has_only_keys(head: &str) -> bool {
    let mut starts = head.lines().take(20).filter_map(|line| line.split_whitespace().next());
    let is_name = |name: &str| !name.ends_with(':') && !name.contains([',', ';', '|']);
    let is_key = |it: &str| it == "-" || it == "#" || it.strip_suffix(':').is_some_and(is_name);
    starts.next().is_some_and(is_key) && starts.all(is_key)
}

/// Whether the first line that is not a `c` comment is a problem line, such as `p edge 4 5`.
fn is_dimacs(head: &str) -> bool {
    let is_comment = |line: &&str| matches!(line.split_whitespace().next(), None | Some("c"));
    let line = head.lines().find(|line| !is_comment(line)).unwrap_or_default();
    matches!(line.split_whitespace().collect::<Vec<_>>()[..], ["p", problem, nodes, links]
        if problem.len() > 1 && nodes.parse::<u64>().is_ok() && links.parse::<u64>().is_ok())
}

/// Whether `head` starts like JSON. A bracket is not enough, because node names such as IPv6
/// addresses and GUIDs may start with one too.
fn is_json(head: &str) -> bool {
    let Some(rest) = head.strip_prefix(['{', '[']) else { return false };
    let after_number = rest.trim_start_matches(|c: char| c.is_ascii_digit());
    // The bracket must be followed by a string or another bracket, or else by an optional number
    // and then a separator, as in `[1, 2]` or `{0: [1]}`.
    rest.trim_start().starts_with(['"', '\'', '{', '[', '(', '}', ']'])
        || after_number.starts_with([',', '\r', '\n'])
        || after_number.starts_with(": ")
}
