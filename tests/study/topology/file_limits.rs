//! Topology files that are too large, too deep, or made to be slow.

use std::fs::{self, File};
use std::io::Write;
use std::process::Stdio;

use gossip_sim::topology::LINKS_MAX;
use gossip_sim::topology::file::{BYTES_MAX, GraphError, ImportError, Limit, STREAM_BYTES_MAX};

use super::imported::{gzip, import_error, read, try_read};
use crate::harness::{Lab, finish};

/// In DOT, an edge between two subgraphs links every pair of their nodes: 36 million links here.
#[test]
fn subgraph_product_is_rejected_before_allocation() {
    let side = |name: char| (0..6_000).map(|node| format!("{name}{node} ")).collect::<String>();
    let file = format!("graph {{ {{{}}} -- {{{}}} }}", side('x'), side('y'));
    let allocated = allocation_counter::measure(|| {
        assert_eq!(try_read(&file).unwrap_err(), GraphError::TooManyLinks.into());
    });
    assert!(allocated.bytes_total < 10 << 20, "{allocated:?}");
}

#[test]
#[ignore = "slow"]
fn excess_links_are_rejected_before_parsing() {
    let links = LINKS_MAX as usize + 100;
    for file in ["1 2\n".repeat(links), format!("graph {{ a{} }}", "--b".repeat(links))] {
        let allocated = allocation_counter::measure(|| {
            assert_eq!(try_read(&file).unwrap_err(), GraphError::TooManyLinks.into());
        });
        assert!(allocated.bytes_total < 1 << 20, "{allocated:?}");
    }
}

#[test]
fn nesting_is_limited_in_every_format() {
    for (start, level) in
        [("graph ", "{"), ("graph [", " a ["), ("<graphml><graph>", "<a>"), ("{\"a\":", "[")]
    {
        let file = start.to_owned() + &level.repeat(100_000);
        assert_eq!(import_error(file), Limit::Depth.into(), "{start}");
    }
}

#[test]
#[ignore = "slow"]
fn gzip_bomb_is_rejected() {
    // Each repetition expands to 1 MiB, so the file expands to four times the limit.
    let file = gzip(&[b' '; 1 << 20]).repeat(4 * (STREAM_BYTES_MAX >> 20));
    assert_eq!(try_read(file).unwrap_err(), Limit::StreamBytes.into());
}

/// The limit on a row's size also applies if an unclosed quote makes the row span many lines.
#[test]
fn row_limit_spans_lines() {
    for file in ["x".repeat(2 << 20), format!("a,b\nb,c\nc,\"{}", "x\n".repeat(1 << 20))] {
        assert_eq!(try_read(file).unwrap_err(), Limit::RowBytes.into());
    }
}

/// Each file repeats a character that opens an entity, a bracket or a quote. Parsing would take
/// minutes if the reader searched for the closing character again at every repetition.
#[test]
#[ignore = "slow"]
fn special_characters_parse_in_linear_time() {
    let ampersands = "&".repeat(2_000_000);
    for file in [
        format!("graph [ node [ id 1 label \"{ampersands}\" ] ]"),
        format!("graph {{ 1 [label=\"{ampersands}\"] }}"),
    ] {
        // A label is truncated to 40 characters.
        assert_eq!(read(file).particulars.labels.0, ["&".repeat(40)]);
    }
    for part in ["( ", "(,", " \",", "[ ", "{ "] {
        let result = try_read(format!("1 2 {}", part.repeat(300_000)));
        assert!(!matches!(result, Err(ImportError::Limit(_))), "{part}");
    }
}

#[test]
#[ignore = "slow"]
fn oversized_file_and_pipe_are_rejected() {
    let lab = Lab::new();
    let path = lab.directory().join("sparse");
    File::create(&path).unwrap().set_len(BYTES_MAX as u64 + 1).unwrap();
    let error = lab.run("simulate file:sparse").fails_usage("a large file");
    fs::remove_file(path).unwrap();
    assert!(error.contains("1024 MiB"), "{error}");

    // Write blocks of 1 MiB until the program closes the pipe.
    let mut child = lab.command("simulate file:-").stdin(Stdio::piped()).spawn().unwrap();
    let (mut stdin, block) = (child.stdin.take().unwrap(), "1 2\n".repeat(1 << 18));
    let blocks = (0..BYTES_MAX >> 20).take_while(|_| stdin.write_all(block.as_bytes()).is_ok());
    assert_eq!(blocks.count(), STREAM_BYTES_MAX >> 20);
    assert!(finish(child).fails_usage("an endless pipe").contains("256 MiB"));
}
