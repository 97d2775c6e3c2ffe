//! Edge lists in the dialects written by libraries, data sets, spreadsheets and people.
//!
//! A dialect is one way to write an edge list: its separator, quoting, header and encoding. The
//! reader must detect it. Besides the graph, it returns `changes` (what it merged or dropped, as
//! `Told` values) and `warnings` (remarks on how it understood the file). Expected links are
//! written as `a-b`, separated by spaces.

use std::assert_matches;

use gossip_sim::topology::file::decode::DecodeError;
use gossip_sim::topology::file::link_traits::Property;
use gossip_sim::topology::file::{
    Ambiguity, Count, Gap, GraphError, ImportError, PropertyError, Told, Warning,
};

use super::imported::{gzip, import_error, latencies, links, read, read_with, utf16};

/// The links that most files here describe: the triangle 5, 6, 7, with node 9 attached to node 7.
const KITE: &str = "5-6 5-7 6-7 7-9";

/// Asserts that each file gives the `expected` links, without changes or warnings.
#[track_caller]
fn assert_read(files: &[impl AsRef<[u8]>], expected: &str) {
    for file in files {
        let (imported, text) = (read(file), String::from_utf8_lossy(file.as_ref()));
        assert_eq!(links(&imported), expected, "{text}");
        assert_eq!((imported.changes, imported.warnings), (vec![], vec![]), "{text}");
    }
}

#[test]
fn separator_is_detected_per_file() {
    assert_read(
        &[
            "5 6\n 6\t7 \n7   5\n7 9",
            "5, 6\n6 ,7\n7,5,\n\"7\",\"9\"\n",
            "5|6|x\n6|7|y\n7|5|x\n7|9|z\n",
            "from;to;cost\n5;6;0,25\n6;7;3\n7;5;12,5\n7;9;0,1\n",
            "5;6;0,25\n6;7;3,5\n7;5;12,5\n7;9;0,1\n",
            "5 6 0,25\n6 7 3,5\n7 5 12,5\n7 9 0,1\n",
            "5,6,a;b\n6,7,c;d\n7,5,e;f\n7,9,g;h\n",
            "5 6\t0.5\n6 7\t0.5\n7 5\t0.5\n7 9\t0.5\n",
            "sep=;\n5;6\n6;7\n7;5\n7;9\n",
            "5 6\n6,7\n7;5\n7\t9\n",
            "5 -- 6\n6 -- 7;\n7 <-> 5 [color=red, penwidth=2]\n7 - 9\n",
            "5 <----> 6\n6 ----- 7\n7 <==> 5\n7 ⟷ 9\n",
            "5<---->6\n6-----7\n7<==>5\n7⟷9\n",
            "5--6\n6--7\n7--5\n7--9\n",
            "5\t--\t6\n6\t--\t7\n7\t--\t5\n7\t--\t9\n",
        ],
        KITE,
    );
}

#[test]
fn long_arrows_are_not_nodes() {
    let ring = "n1 <----> n2\nn2 <----> n3\nn3 <----> n4\nn4 <----> n1\n";
    assert_read(&[ring], "n1-n2 n1-n4 n2-n3 n3-n4");
    let directed = |arrow| import_error(ring.replace("<---->", arrow)).to_string();
    assert_eq!(directed("---->"), directed("->"));
}

#[test]
fn names_may_contain_separators() {
    assert_read(
        &[
            "from,to\n\"Bern, BE\",\"Zug, ZG\"\n\"Zug, ZG\",Chur\n",
            "\"Bern, BE\", \"Zug, ZG\"\n\"Zug, ZG\", Chur\n",
            "Bern, BE;Zug, ZG\nZug, ZG;Chur\n",
            "Bern, BE\tZug, ZG\nZug, ZG\tChur\n",
            "\"Bern, BE\" \"Zug, ZG\"\n\"Zug, ZG\" Chur\n",
            "from,to,note\n\"Bern, BE\",\"Zug, ZG\",\"two\n# \"\"lines\"\"\"\n\"Zug, ZG\",Chur,\n",
        ],
        "Bern, BE-Zug, ZG Zug, ZG-Chur",
    );
    assert_read(&["Évry, \"Paris, Nord\"\n"], "Évry-Paris, Nord");
    assert_read(&["(0, 0) (0, 1) {}\n", "(0, 0),(0, 1)\n"], "(0, 0)-(0, 1)");
    assert_read(&["St Gallen -- La Paz\nLa Paz -- Rio\n"], "St Gallen-La Paz La Paz-Rio");
}

#[test]
fn columns_are_found_by_name() {
    assert_read(
        &[
            ",source,target\n0,5,6\n1,6,7\n2,7,5\n3,7,9\n",
            "Unnamed: 0,who,whom\n0,5,6\n1,6,7\n2,7,5\n3,7,9\n",
            ",0,1\n0,5,6\n1,6,7\n2,7,5\n3,7,9\n",
            "LinkId,Weight,Target,Source\n10,1,6,5\n11,1,7,6\n12,1,5,7\n13,1,9,7\n",
            "node_1,node_2\n5,6\n6,7\n7,5\n7,9\n",
            "Von;Nach\n5;6\n6;7\n7;5\n7;9\n",
            "\"\",\"V1\",\"V2\"\n\"1\",5,6\n\"2\",6,7\n\"3\",7,5\n\"4\",7,9\n",
            "\"from\" \"to\"\n\"1\" 5 6\n\"2\" 6 7\n\"3\" 7 5\n\"4\" 7 9\n",
            "   source  target\n0  5  6\n1  6  7\n2  7  5\n3  7  9\n",
            "source,target\n5,6\n6,7E+00\n7,5\n7,9\n",
            "# id source target\n1 5 6\n2 6 7\n3 7 5\n4 7 9\n",
            "source,target\n5,6.0\n6,7.0\n7,5.0\n7,9.0\n",
        ],
        KITE,
    );
}

#[test]
fn titles_and_comments_are_skipped() {
    assert_read(
        &[
            "Backbone, 2nd draft;;\n;;\nsource;target;\n5;6;\n6;7;\n;;\n7;5;\n7;9;\n",
            "Backbone\n\n5,6\n6,7\n7,5\n7,9\n",
            "Links from Bern to Chur\n5 6\n6 7\n7 5\n7 9\n",
            ",,\n,5,6\n,6,7\n,7,5\n,7,9\n",
            "# it's \"open\n% a,b\n5,6 # first, \"best\n// c\n\n6,7\n7,5\n7,9\n",
            "src,dst\n5,6\n6,7\nsrc,dst\n7,5\n7,9\n",
        ],
        KITE,
    );
}

#[test]
fn names_may_resemble_keywords() {
    // These node names look like the start of another format, like a header or like other syntax.
    assert_read(&["comment reply\nreply paragraph\n"], "comment-reply reply-paragraph");
    assert_read(&["graph theory {}\ntheory proof {}\n"], "graph-theory theory-proof");
    assert_read(&["node1,node2\nnode2,node3\n"], "node1-node2 node2-node3");
    assert_read(&["source target\ntarget drain\n"], "source-target target-drain");
    assert_read(&["fe80:: fe81::\n"], "fe80::-fe81::");
    assert_read(&["# 2024\n1 2\n"], "1-2");
    assert_read(&["[::1]:1 [::2]:1\n"], "[::1]:1-[::2]:1");
}

#[test]
fn weights_are_not_mistaken_for_nodes() {
    assert_read(&["1 2 1\n2 3 2\n3 4 3\n4 1 4\n"], "1-2 1-4 2-3 3-4");
    assert_read(&["1 2 3\n2 3 1\n3 1 8\n"], "1-2 1-3 2-3");
}

#[test]
fn encodings_and_gzip_change_nothing() {
    let text = "Genève\tZürich\nZürich\tБерн\n";
    let with_bom_and_crlf = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let (first, second) = text.as_bytes().split_at(9);
    let files = [
        text.replace('\n', "\r").into_bytes(),
        utf16(&with_bom_and_crlf, u16::to_le_bytes),
        utf16(&with_bom_and_crlf, u16::to_be_bytes),
        gzip(&utf16(&with_bom_and_crlf, u16::to_be_bytes)),
        // Two concatenated gzip streams, split in the middle of a character.
        [gzip(first), gzip(second)].concat(),
        with_bom_and_crlf.into_bytes(),
    ];
    assert_read(&files, "Genève-Zürich Zürich-Берн");
    assert_matches!(
        import_error(&gzip(text.as_bytes())[..20]),
        ImportError::Decode(DecodeError::Gzip(_))
    );
}

#[test]
fn encoding_is_never_guessed() {
    let text = "Zug,Bör\nBör,Bär\n";
    let latin = b"Zug,Chur\rChur,B\xe4r\r";
    let error = import_error(latin);
    assert_matches!(error, ImportError::Decode(DecodeError::Encoding { line: 2, .. }), "{error}");
    let unmarked = utf16(text, u16::to_le_bytes);
    assert_eq!(import_error(&unmarked), DecodeError::Binary.into());

    for (file, encoding, expected) in [
        (&latin[..], "windows-1252", "Zug-Chur Chur-Bär"),
        (&unmarked, "utf-16le", "Zug-Bör Bör-Bär"),
        // The option may be meant for another file of the same study.
        (text.as_bytes(), "windows-1252", "Zug-Bör Bör-Bär"),
    ] {
        let imported = read_with(file, |options| options.encoding = encoding.parse().ok());
        assert_eq!(links(&imported.unwrap()), expected, "{encoding}");
    }
}

#[test]
fn reads_properties_from_columns_and_attributes() {
    for file in [
        "source,target,latency\na,b,2.5 ms\nb,c,\n",
        "Latency (ms);From;To\n2,5;a;b\nNA;b;c\n",
        "FROM,TO,LATENCY_MS\na,b,2.5\nb,c\n",
        "# u v latency_us\na b 2500\nb c nan\n",
        "from to latency\na b 2.5 ms\nb c\n",
        "a b latency=2.5 ms\nb c\n",
        "a b {'color': 'x, y', 'latency': '2.5 ms'}\nb c {}\n",
        "a,b,{'weight': 1, 'latency': '2.5 ms'}\nb,c,{'weight': 1, 'color': 'red'}\n",
        "a -- b [latency=\"2.5 ms\"]\nb -- c\n",
        "a b\nb c\nb a latency=2.5ms\n",
    ] {
        let imported = read(file);
        assert_eq!((&*links(&imported), latencies(&imported)), ("a-b b-c", vec![2_500]), "{file}");
        assert_eq!(imported.warnings, [], "{file}");
    }
}

/// A latency without a unit is read as milliseconds, with a warning.
#[test]
fn bare_times_are_milliseconds() {
    for file in ["a b latency=2.5", "from,to,latency\na,b,2.5", "graph { a -- b [latency=2.5] }"] {
        let imported = read(file);
        assert_eq!(latencies(&imported), [2_500], "{file}");
        assert_eq!(imported.warnings, [Warning::BareTimes], "{file}");
    }
}

#[test]
fn short_weighted_lists_are_not_matrices() {
    assert_read(&["1 2 7\n2 3 1\n3 1 2\n"], "1-2 1-3 2-3");
    assert_read(&["Links:\n  1 2\n  2 3\n"], "1-2 2-3");
    // One link is listed in both directions.
    let imported = read("1,2,0.5\n2,1,0.5\n2,3,7\n");
    assert_eq!(links(&imported), "1-2 2-3");
    assert_eq!((imported.changes, imported.warnings), (vec![Told::Parallel(Count(1))], vec![]));
}

/// Every file has one link with a latency of 3 ms.
#[test]
fn latency_has_the_names_of_latency_tables() {
    for file in [
        "Node1,Node2,Delay(ms)\na,b,3\n",
        "from,to,avg_ping_ms,ping_count\na,b,6,10\n",
        "from,to,Round-trip time (µs)\na,b,6000\n",
        "from,to,delay_s\na,b,0.003\n",
        "from,to,oneWayDelayMs\na,b,3\n",
        "from,to,rtt_stddev,avgrtt,delay_reason\na,b,1,6ms,rain\n",
        "from,to,rtt,latency\na,b,50,3ms\n",
        "a b {'rtt': '6 ms'}\n",
        "graph { edge [delay=\"3ms\"]; a -- b }",
        "graph [ edge [ source 1 target 2 RTT_ms 6 ] ]",
        "<graphml><key id='k' attr.name='delay_ms'><default>3</default></key>\
         <graph><edge source='a' target='b'/></graph></graphml>",
        r#"{"links": [{"source": 1, "target": 2, "data": {"rtt_us": 6000}}]}"#,
    ] {
        let imported = read(file);
        assert_eq!(latencies(&imported), [3_000], "{file}");
        assert_eq!(imported.warnings, [], "{file}");
        // Only the files with a second column of numbers leave something open.
        let has_more =
            ["ping_count", "rtt_stddev", "rtt,latency"].iter().any(|it| file.contains(it));
        assert_eq!(imported.gaps.len(), usize::from(has_more), "{file}");
    }
}

#[test]
fn unapplied_properties_are_gaps() {
    for (file, expected) in [
        ("a,b,3 ms\n", Property::Latency),
        ("from,to,ms\na,b,3\n", Property::Latency),
        ("from,to,jitter_p99\na,b,3\n", Property::Jitter),
        ("from,to,loss\na,b,3\n", Property::Loss),
        ("from,to,Mbit/s\na,b,3\n", Property::Bandwidth),
    ] {
        let gaps = read(file).gaps;
        let resembled = match &gaps[..] {
            [Gap::Lookalike { property, .. }] => Some(*property),
            [Gap::Columns(columns)] => columns[0].resembles,
            _ => None,
        };
        assert_eq!(resembled, Some(expected), "{file}: {gaps:?}");
    }
}

/// Every file has its mistake on line 2.
#[test]
fn bad_properties_report_their_link() {
    for (file, expected) in [
        ("a b latency=1ms\nb c latency=-1\n", Property::Latency),
        ("a b latency=1ms\nb c latency=7m\n", Property::Latency),
        ("a b delay=1ms\na b delay=2ms\n", Property::Latency),
        ("graph {\n a -- b [jitter=soon] }", Property::Jitter),
        ("graph [\n edge [ source 1 target 2 packet_loss 5 ] ]", Property::Loss),
        ("<graph>\n<edge source='a' target='b' bandwidth='1 GB'/></graph>", Property::Bandwidth),
    ] {
        let error = import_error(file);
        let ImportError::Property(
            PropertyError::Invalid(property, link) | PropertyError::Conflict(property, link),
        ) = &error
        else {
            panic!("{file}: {error}")
        };
        assert_eq!((*property, link.line), (expected, Some(2)), "{file}");
    }
}

#[test]
fn properties_of_dropped_links_do_not_matter() {
    let file = "from,to,latency_ms\na,b,1\nb,c,2\na,a,soon\nb,b,\nx,y,-1\ny,x,4\nv,w,\n";
    let imported = read_with(file, |options| options.largest_piece = true).unwrap();
    assert_eq!((latencies(&imported), imported.gaps), (vec![1_000, 2_000], vec![]));
}

#[test]
fn likely_typos_are_refused() {
    for file in ["Bern,Zug\nZug,bern.\n", "1 2\n2 １\n", "1 2\n2 3\n3 4\n4 5\n5 l\n"] {
        assert_matches!(import_error(file), ImportError::Spelling { .. }, "{file}");
        read_with(file, |options| options.is_size_known = true).unwrap();
    }
    assert_eq!(read("hub 1\nhub 2\nhub 3\nhub 4\nhub 5\n").graph.node_count(), 6);
    assert_eq!(import_error("a #b\n#b c\nc a\n"), GraphError::CommentLikeNames.into());
    // The composed and decomposed forms of `ö` name the same node, without a warning.
    assert_read(&["Köln,Bonn\nKo\u{308}ln,Ulm\n"], "Köln-Bonn Köln-Ulm");
}

/// A network's links are undirected. `Count` is the number of directed links.
#[test]
fn direction_is_never_dropped_silently() {
    for file in [
        "Source,Target,Type\n5,6,Directed\n6,7,Undirected\n7,9,Directed\n",
        "from,to,directed\n5,6,TRUE\n6,7,FALSE\n7,9,TRUE\n",
        "% asym unweighted\n5 6\n6 7\n",
        "%%MatrixMarket matrix coordinate pattern general\n3 3 2\n1 2\n2 3\n",
        "5 -> 6\n7 <- 6\n7 -- 9\n",
        "5 -> 6\n6 <- 5\n",
        "from,to,direction\n5,6,in\n6,5,out\n",
        "# Directed graph: x\n5 6\n6 7\n",
    ] {
        assert_eq!(import_error(file), GraphError::Directed(Count(2)).into(), "{file}");
    }
}

#[test]
fn links_in_both_directions_are_undirected() {
    for file in
        ["digraph { 5 -> 6; 6 -> 5; 6 -> 6 }", "Source,Target,Type\n5,6,Directed\n6,5,Directed\n"]
    {
        assert_eq!(links(&read(file)), "5-6", "{file}");
    }
}

#[test]
fn counted_nodes_without_links_are_components() {
    let file = "%%MatrixMarket matrix coordinate pattern symmetric\n4 4 2\n2 1\n3 2\n";
    assert_eq!(import_error(file), GraphError::Pieces(vec![3, 1]).into());
}

/// In a bipartite graph, the two columns name different sets of nodes, so `1 1` is no self-loop.
/// The first file says `bip`, and the second is a matrix that is not square.
#[test]
fn bipartite_sides_are_numbered_separately() {
    assert_read(
        &[
            "% bip unweighted\n% 2 2 1\n1 1\n2 1\n",
            "%%MatrixMarket matrix coordinate pattern general\n2 1 2\n1 1\n2 1\n",
        ],
        "left 1-right 1 right 1-left 2",
    );
}

/// Each file could be misread as an edge list. The error must name the format that it resembles.
#[test]
fn lookalike_formats_are_rejected_by_name() {
    for (file, name) in [
        ("0 1 1 0\n1 0 1 0\n1 1 0 1\n0 0 1 0\n", "matrix"),
        ("0.0,2.5,4.0\n2.5,0.0,0.0\n4.0,0.0,0.0\n", "matrix"),
        (",a,b,c\na,0,1,1\nb,1,0,0\nc,1,0,0\n", "matrix"),
        (",0,1,2\n0,0.0,1.0,1.0\n1,1.0,0.0,0.0\n2,1.0,0.0,0.0\n", "matrix"),
        ("V1 V2 V3\n0 1 1\n1 0 0\n1 0 0\n", "matrix"),
        ("0\t0.7\t0.3\t0.9\n0.6\t0\t0.2\t0.5\n0.3\t0.1\t0.02\t0.8\n0.9\t0.4\t0.7\t0\n", "matrix"),
        ("A ring\n3\n10 20 30\n0 5 7\n5 0 2\n7 2 0\n", "matrix"),
        ("3\n10,20,30\n0,5,7\n5,0,2\n7,2,0\n", "matrix"),
        ("3\n1 2 3\n1 0 1 1\n2 1 0 0\n3 1 0 0\n", "matrix"),
        ("1 2 3\n0 1 1\n1 0 1\n1 1 0\n", "matrix"),
        ("4,30,70\n31,6,30\n72,33,5\n", "matrix"),
        ("9 30 30\n30 9 30\n30 30 9\nall in milliseconds\n", "matrix"),
        ("2ms,30ms,70ms\n31ms,NA,30ms\n72ms,33ms,5ms\n", "matrix"),
        ("eu,4,30,70\nus,31,6,30\nau,72,33,5\n", "matrix"),
        ("region,eu,us\neu,4ms,30ms\nus,31ms,-\n", "matrix"),
        ("1 2 4\n2 1 3\n3 2 4\n4 1 3\n", "adjacency list"),
        ("#x.py\n# GMT Mon\n# \n1 1\n2 {}\n2 0\n", "adjacency list"),
        ("# a\nb 1.5\nc 2\n# b\nc 1\n", "LGL"),
        ("1 Bern\n2 Zug\n#\n1 2\n", "Trivial Graph Format"),
        ("4 4\n2 3\n1 3\n1 2 4\n3\n", "METIS"),
    ] {
        let error = import_error(file);
        let ImportError::Ambiguous { cause, .. } = &error else { panic!("{file}: {error}") };
        assert_matches!(cause, Ambiguity::Resembles(it) if it.contains(name), "{file}: {error}");
    }
}

#[test]
fn other_shapes_are_ambiguous_without_a_header() {
    for file in [
        "4\n1 2 3 4\n0 1 0 1\n1 0 1 0\n0 1 0 1\n1 0 1 0\n",
        "0 1 2 3\n0 1 0 1\n1 0 1 0\n0 1 0 1\n1 0 1 0\n",
        "A ring\n\n4\n1 2 3 4\n0 1 0 1\n1 0 1 0\n0 1 0 1\n1 0 1 0\n",
        "A ring,,,\n,,,\n1,2,3,4\n0,1,0,1\n1,0,1,0\n0,1,0,1\n1,0,1,0\n",
        "4 4\n0 1 0 1\n1 0 1 0\n0 1 0 1\n1 0 1 0\n",
        "5\tpd\t6\n5\tpp\t7\n",
        "a binds b\nb blocks c\n",
        "1 2 3 4\n2 3\n3\n4\n",
        "San Jose Reno {}\nReno Elko {}\n",
        "Reno Elko\nSan Jose Reno\n",
        "1 2\n2 3 0.5\n3 4\n4 1 7\n",
        "1 2 9 50\n2 3 9 51\n3 1 9 52\n",
        "New York Reno\nNew York Elko\n",
    ] {
        assert_matches!(import_error(file), ImportError::Ambiguous { .. }, "{file}");
    }
}

/// In each file, a name or a number contains the separator, so a row has too many columns.
#[test]
fn unquoted_separators_are_rejected() {
    for file in ["from,to\nReno,Elko\nElko,Ely, NV\n", "from,to,latency_ms\n5,6,2,5\n6,7,3,5\n"] {
        let error = import_error(file);
        let blames_extra_columns =
            matches!(error, ImportError::Ambiguous { cause: Ambiguity::ExtraColumns(_), .. });
        assert!(blames_extra_columns, "{file}: {error}");
    }
}

#[test]
fn broken_row_reports_its_line() {
    for file in [
        "5 6\n\n7\n7 9\n",
        "%%MatrixMarket matrix array real general\n2 2\n0.5\n0.5\n1\n1\n",
        "5,6\r6,7\r7,\r7,9\r",
        "from,to\n5,6\n6,NA\n",
        "\n\n,6\n6,7\n7,9\n",
        "from,to\n5,6\n#REF!,7\n",
        "5,6\n6,7\n7,\"5\n7,9\n",
        "5,6\n6,7\n7,\"5\n7,\"9\n",
        "5 -- 6\n6 -- 7\n7 -- 8 -- 9\n",
    ] {
        assert_matches!(import_error(file), ImportError::Syntax { line: 3, .. }, "{file}");
    }
}

/// Two pairs of columns have names that suggest nodes. The first pair must be used, as the second
/// holds years.
#[test]
fn leading_node_columns_take_precedence() {
    let rows = "5,6,2019,2020\n6,7,2020,2021\n7,5,2019,2021\n7,9,2019,2020\n";
    let headers = ["node1,node2,from,to", "router_a,router_b,source,destination"];
    assert_read(&headers.map(|header| format!("{header}\n{rows}")), KITE);
}

/// The first column counts the rows, so it could hold either row numbers or nodes.
#[test]
fn index_column_is_ambiguous() {
    // A binary tree, in rows of row number, child and parent.
    let tree: String = (1..15).map(|it| format!("{},{it},{}\n", it - 1, (it - 1) / 2)).collect();
    let error = import_error(tree);
    assert!(
        matches!(error, ImportError::Ambiguous { cause: Ambiguity::RowNumbers, .. }),
        "{error}"
    );
    // A short weighted path is not ambiguous, although its first column counts up too.
    assert_read(&["0,1,1\n1,2,1\n2,3,1\n"], "0-1 1-2 2-3");
    assert_read(&["1,2,1\n2,3,1\n3,4,1\n"], "1-2 2-3 3-4");
}

/// The first row could be either a header of column numbers or a link between nodes 0 and 1.
#[test]
fn numeric_header_is_ambiguous() {
    let error = import_error("0,1\nann,bob\nbob,cy\ncy,ann\n");
    assert_matches!(error, ImportError::Ambiguous { cause: Ambiguity::Header(_), .. }, "{error}");
}
