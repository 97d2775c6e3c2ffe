//! Latency tables in every form, intact and damaged.

use std::assert_matches;

use proptest::prelude::*;

use super::*;

/// Parses a table, as one-way times unless it says otherwise.
fn parse(text: &str) -> Result<LatencyMatrix, MatrixError> {
    let decode = |round_trip| {
        LatencyMatrix::decode(
            text.as_bytes(),
            &TableOptions { round_trip, ..TableOptions::default() },
        )
    };
    match decode(None) {
        Err(MatrixError::Direction { .. }) => decode(Some(false)),
        result => result,
    }
}

#[track_caller]
fn read(text: &str) -> LatencyMatrix {
    parse(text).unwrap_or_else(|error| panic!("{text}: {error}"))
}

fn micros(matrix: &LatencyMatrix) -> Vec<Vec<u128>> {
    matrix.latencies.iter().map(|row| row.iter().map(Duration::as_micros).collect()).collect()
}

#[test]
fn reads_common_dialects() {
    for text in [
        "region,eu,us\neu,1.5ms,45ms\nus,45ms,20ms\n",
        "\u{feff},eu,us\r\neu,1.5,45\r\nus,45,20",
        "sep=;\nLatencies, measured;;\n;;\n;eu;us;\nus;45;20;\neu;1,5;45;\n;;\nSource: us;;\n",
        "\t\teu\tus\n\teu\t1,5 ms\t45 ms\n\tus\t\t20 ms\n",
        "  , \"eu\", \"us\"\n  eu,\"1,5\"\n  us, 45, 20\n",
        "latency (µs),eu,us\neu,1500,45000\nus,-,0.02 s\n",
        "LATENCY (ΜS),eu,us\neu,1500,45000\nus,-,20000\n",
        "Latency in seconds\n,eu,us\neu,0.0015,0.045\nus,0.045,0.02\n",
        "Region,eu,Checked,us,Notes\nEU,1.5,yes,45\nUs,45,no,20,estimated\n",
        "Europe and the US\n,eu,us\neu,1.5,45\nus,45,20\n",
        "From,To,\n,eu,us\neu,1.5,45\nus,45,20\nMeasured in us-east-1, by us\n",
        "Region(s),eu,us\neu,1.5,45\nus,45,20\nSecond run, sample size (n)\n",
        "RTT (ms),eu,us\neu,3,90\nus,90,40\n",
        ",eu,us\neu,1.5,45\nus,#N/A,20\n",
        ",eu,us\neu,1.5,45\nus,<NA>,20\n",
        ",eu,us\neu,1.5,45\nus,None,20\n",
        ",eu,us\neu,1.5,45\nus,NULL,20\n",
        ",eu,us\neu,.003,.09\nus,N/A,.04\nIn seconds, there and back (round trip).\n",
        ",eu,us\neu,1.5,45\nus,45,20\nOne-way times: half of the ping\n",
        "# Regions\n\n| | eu | us |\n|:--|--:|--:|\n| **eu** | 1.5 | 45 |\n| `us` | 45 | 20 |\n",
        "from | to | ping\n-|-|-\neu | eu | 3\neu | us | 90\nus | us | 40\n",
        "from,to,latency\neu,eu,1.5\neu,us,45\nus,eu,45\nus,us,20\nSource: a, b, c\n",
        "id;rtt_us;dst;src\n1;3000;eu;eu\n2;90000;us;eu\n3;40000;us;us\n",
        "a,b,ms\neu,eu,1.5\neu,us,45\nus,us,20\n",
        ",eu,us\neu,1.5,45\nus,45,20\nTimeouts in seconds were dropped\n",
        ",eu,us\neu,1.5,45\nus,45,20\nSource: ping / 2\n",
        "eu eu 1.5\nus eu 45\nus us 20\n",
        "here,there,bitrate_bps,avgrtt\neu,eu,9,3\neu,us,9,90\nus,us,9,40\n",
        "rttUs,x,y,startTime\n3000,eu,eu,1\n90000,eu,us,2\n40000,us,us,3\n",
        "x,y,rtt_us_p50,note\neu,eu,3000\neu,us,90000,2 probes\nus,us,40000\n",
        "from,to,latency_us_east\neu,eu,1.5\neu,us,45\nus,us,20\n",
        "from,to,latency from us\neu,eu,1.5\neu,us,45\nus,us,20\n",
        "from,to,latency (10 sec avg)\neu,eu,1.5\neu,us,45\nus,us,20\n",
        "from,to,latency (second run)\neu,eu,1.5\neu,us,45\nus,us,20\n",
        "from,to,latency ms (count=10)\neu,eu,1.5\neu,us,45\nus,us,20\n",
        "from,to,ping_timestamp,avg_ms\neu,eu,7,1.5\neu,us,8,45\nus,us,9,20\n",
        "x,y,delayMilliSeconds\neu,eu,1.5\neu,us,45\nus,us,20\n",
        ",Von,Nach,Dauer\n0,eu,eu,1.5\n1,eu,us,45\n2,us,us,20\n",
        "from,to,avg,rtt_stddev\neu,eu,1.5,3\neu,us,45,3\nus,us,20,3\n",
        "from,to,run,rtt_64_byte_packets\neu,eu,7,3\neu,us,7,90\nus,us,7,40\n",
        "from,to,run,rtt_at_mtu\neu,eu,7,3\neu,us,7,90\nus,us,7,40\n",
        "from,to,rtt_64_stddev,avgrtt\neu,eu,7,3\neu,us,7,90\nus,us,7,40\n",
        "from,to,cost,rtt_64_bytes\neu,eu,7,3\neu,us,7,90\nus,us,7,40\n",
        "from,to,latency,latency_1kb\neu,eu,1.5,3\neu,us,45,3\nus,us,20,3\n",
        "from,to,avg,rtt_stddev_1kb\neu,eu,1.5,3\neu,us,45,3\nus,us,20,3\n",
        "from,to,latency,maxrtt\neu,eu,1.5,3\neu,us,45,3\nus,us,20,3\n",
        "Measured in May 2024\neu eu 1500 us\neu us 45 ms\nus us 0.02 s\n",
        "Times, May, 2024\nx eu us\neu 1.5 45\nus 45 20\n",
        "RTT, by us, in May, roughly\neu,eu,3\neu,us,90\nus,us,40\n",
        "eu,us\n1.5,45\n45,20\n",
        "eu,us,region\n1.5,45,eu\n45,20,us\nMeasured in May\n",
        "Times\neu,,us\n45,US,20\n1.5,EU,45\n",
        "eu us\nus 45 20\neu 1.5 45\n",
    ] {
        let matrix = read(text);
        assert_eq!(matrix.names, ["eu", "us"], "{text}");
        assert_eq!(micros(&matrix), [[1_500, 45_000], [45_000, 20_000]], "{text}");
    }
    assert_eq!(micros(&read(",eu,us\neu,0,1\nus,2,3")), [[0, 1_000], [2_000, 3_000]]);
}

#[test]
fn names_match_in_any_case_and_form() {
    for text in [
        ",Zürich,Genf\nZU\u{308}RICH,1,5\ngenf,6,2\n",
        "from,to,ms\nZürich,Genf,5\nGENF,ZÜRICH,6\ngenf,Genf,2\n",
    ] {
        let matrix = read(text);
        assert_eq!(micros(&matrix), [[1_000, 5_000], [6_000, 2_000]], "{text}");
        assert_eq!(matrix.region("zu\u{308}rich"), Some(0));
    }
}

#[test]
fn square_may_have_numbered_columns() {
    for (size, first) in [(2, 0), (3, 0), (3, 1), (4, 0), (12, 1)] {
        let names: Vec<String> = (first..first + size).map(|name: u64| name.to_string()).collect();
        let row = |from: u64| (0..size).map(|to| 2 + 33 * from.abs_diff(to)).collect();
        let times: Vec<Vec<u64>> = (0..size).map(row).collect();
        let rows = [vec![names.clone()], cells(Form::Square, &names, &times, "")].concat();
        let matrix = read(&write(&rows, Some(b',')));
        assert_eq!((&matrix.names, &micros(&matrix)[1][..2]), (&names, &[35_000, 2_000][..]));
    }
    assert_eq!(micros(&read("1,2,3\n1,1,1\n2,1,4\n2,2,1")), [[1_000, 3_000], [4_000, 1_000]]);
}

#[test]
fn long_first_pair_is_no_header() {
    let result = parse("x,a,400,note\na,b,30\nb,a,20\n");
    assert_matches!(result, Err(MatrixError::LongRow { line: 1 }), "{result:?}");
}

#[test]
fn separators_in_names_do_not_hide_the_table() {
    let names = ["r-yy", "r;,éqgg", "ro,;r;p", "ryktg"].map(String::from);
    let times = vec![vec![7_000; 4]; 4];
    let matrix = read(&write(&cells(Form::Pairs, &names, &times, "us"), Some(b'|')));
    assert_eq!(matrix.names, names);
    assert_eq!(micros(&matrix), [[7_000; 4]; 4]);

    assert_eq!(read(",eu\neu,\n").names, ["eu"]);
}

#[test]
fn fills_an_empty_diagonal() {
    for text in [
        ",a,b,c\na,,50,80\nb,50,-,90\nc,80,90,\n",
        ",0,1,2\n0,,50,80\n1,50,,90\n2,80,90,\n",
        ",50,80\n50,,90\n80,90,\n",
        "x,y,ms\n1,2,50\n1,3,80\n2,3,90\n",
        "1 1 -\n1 2 50\n1 3 80\n2 3 90\n",
        "a,b,rtt\na,a,\na,b,100\na,c,160\nb,c,180\n",
        "10.0.0.1 10.0.0.2 50ms\n10.0.0.1 10.0.0.3 80ms\n10.0.0.2 10.0.0.3 90ms\n",
        "cloud1,site1,cloud2,site2,ms\nx,a,x,b,50\nx,a,y,c,80\nx,b,y,c,90\n",
        "nan 50 80\n50 nan 90\n80 90 nan\n",
        "from,to,latency\n1,2,50\n1,3,80\n2,3,90\n",
    ] {
        let matrix = read(text);
        let expected = [[1_000, 50_000, 80_000], [50_000, 1_000, 90_000], [80_000, 90_000, 1_000]];
        assert_eq!(micros(&matrix), expected, "{text}");
        assert_eq!(matrix.reading.diagonal, Some(DIAGONAL_DEFAULT), "{text}");
    }
    assert_eq!(micros(&read("a,b,200us")), [[200; 2]; 2]);
}

#[test]
fn options_override_captions() {
    let options =
        TableOptions { round_trip: Some(false), unit: Some("us"), ..TableOptions::default() };
    let matrix = LatencyMatrix::parse("RTT (s),a\na,8", &options).unwrap();
    assert_eq!(micros(&matrix), [[8]]);
}

#[test]
fn ambiguities_report_their_line() {
    let decode = |text: &str| LatencyMatrix::decode(text.as_bytes(), &TableOptions::default());
    for (text, error) in [
        (",a,b\na,0,20\nb,20,0", MatrixError::Direction { caption: None }),
        ("Cloud latency\nfrom,to,time\na,b,20ms", MatrixError::Direction { caption: None }),
        (
            ",a,b\na,0,20\nb,20,0\nRTT; halve it for one-way times",
            MatrixError::Direction { caption: Some(4) },
        ),
        ("latency (ms),a,b\na,1,20\nb,20,1", MatrixError::Direction { caption: None }),
        ("from,to,avgDelay\na,b,20", MatrixError::Direction { caption: None }),
        ("RTT (us);a;b\na;0;950,5\nb;45.000;0", MatrixError::DecimalMarks { line: 3 }),
    ] {
        assert_eq!(decode(text), Err(error), "{text}");
    }
    for text in ["RTT,a,b\na,0,0.2\nb,0.2,0", "RTT,a,b\na,0,20000\nb,20000,0"] {
        assert_matches!(decode(text), Err(MatrixError::Unit { line: 2, .. }), "{text}");
    }
}

#[test]
fn only_words_for_the_direction_decide_it() {
    for (text, expected) in [
        ("one-way latency (ms),a,b\na,1,20\nb,20,1", 20_000),
        ("from,to,oneWayDelay\na,b,20", 20_000),
        ("Measured with ping\nfrom,to,latency\na,b,20", 10_000),
    ] {
        let matrix = LatencyMatrix::decode(text.as_bytes(), &TableOptions::default()).unwrap();
        assert_eq!(micros(&matrix)[0][1], expected, "{text}");
    }
}

#[test]
fn zeros_of_a_triangle_are_empty_cells() {
    for text in [
        ",a,b,c\na,0,45,110\nb,0,0,75\nc,0,0,0",
        ",a,b,c\nc,110,75,0\na,0,0,\nb,45,0,0.0",
        "0ms 45ms 110ms\n0ms 0ms 75ms\n0ms 0ms 0ms",
    ] {
        let expected = [[0, 45_000, 110_000], [45_000, 0, 75_000], [110_000, 75_000, 0]];
        assert_eq!(micros(&read(text)), expected, "{text}");
    }
    assert_eq!(micros(&read(",a,b\na,1,0ms\nb,0ms,1")), [[1_000, 0], [0, 1_000]]);
}

#[test]
fn errors_name_their_line() {
    let names: Vec<String> = (0..=REGIONS_MAX).map(|region| format!("r{region}")).collect();
    let pairs: Vec<String> = names.iter().map(|name| format!("r0,{name},1")).collect();
    for (text, expected) in [
        ("", "region names"),
        ("eu,us,region\n1,2,eu\n2,1,uk", "line 2 has 3 cells"),
        (",eu,eu\neu,1,1", "line 1: the region 'eu' appears twice"),
        (",eu\neu,1\n\n\neu,2", "line 5: the region 'eu' appears twice"),
        (",eu,,us\neu,1,1,1", "column 3"),
        (",eu,us\neu,1,2\nuk,2,1", "line 3: 'uk'"),
        (",eu,us\neu,1,2", "line 1: the region 'us' has no row"),
        (",eu,us\neu,1,5,2\nus,2,1", "line 2 has more cells"),
        (";eu\neu;1,500", "line 2: '1,500'"),
        (",eu\neu,61s", "line 2: '61s'"),
        (",eu\neu,20m", "line 2: '20m'"),
        (",a,b,c\na,1,5,6\nb,0,1,7\nc,6,7,1", "line 3: the 0 from 'b' to 'a'"),
        (",a,b,c\na,0,0,6\nb,0,0,7\nc,0,0,0", "line 2: the 0 from 'a' to 'b'"),
        ("from,to,rtt_stddev\na,b,3", "line 1: the column 'rtt_stddev'"),
        (",eu\neu,-1", "line 2: '-1'"),
        (",eu,us\neu,1\nus,,1", "line 2: the latency from 'eu' to 'us'"),
        ("| | a |\n|-|-|\n| a | soon |", "line 3: 'soon'"),
        ("from,to,latency\na,b,1\nb,c,soon", "line 3: 'soon'"),
        ("from,to,latency\na,b,1\nc,d,soon\nb,a,1", "line 3: 'soon'"),
        ("from,to,latency\na,b,1\na,b,2", "line 3: an earlier line"),
        ("from,to,latency\na,b,1\nb,c,2", "line 2: the latency from 'a' to 'c'"),
        ("from,to,latency\na,b,1,5", "line 2 has more cells"),
        ("from,to,min,max\na,b,1,5", "line 1: several columns"),
        ("x\ty\tp50 rtt\tp90 rtt\na\tb\t1\t5", "'p50 rtt', 'p90 rtt'"),
        ("x,y,rtt50,rtt90\n1,1,2,3\n1,2,8,9\n2,1,8,9\n2,2,2,3", "line 1: several columns"),
        (",eu,us\neu,1,2\nus,soon,1", "line 3: 'soon'"),
        ("from,to,jitter\na,b,3", "line 1: the column 'jitter'"),
        ("x,y,distanceKm\na,b,300000\nb,a,300000", "line 1: the column 'distanceKm'"),
        ("from,to\na,b\nb,a", "line 1: no column"),
        ("from,latency\na,1\nb,2", "line 1: expected two columns"),
        ("site,bitrate,avgrtt\na,9,1\na,9,2\nb,9,1", "line 1: expected two columns"),
        ("site,cloud,rtt\na,x,1\nb,y,2", "line 1: expected two columns"),
        ("x,y,rtt\na,b,soon\nb,a,1\na,a,1", "line 2: 'soon'"),
        ("x,y,rtt\na,b,1\nb,,1\nb,a,1", "line 3: column 2"),
        (",asia,eu\nasai,20,90\neu,90,10\nMeasured in 2024", "line 2: 'asai'"),
        (&"a\n".repeat(rows::LINES_MAX + 1), "lines"),
        (&",".repeat(rows::CELLS_MAX + 1), "cells"),
        ("0 5 6\n5 0\n6 7 0", "line 2 has 2 cells"),
        ("0 5 6\n5 0 x\n6 7 0", "line 2: 'x'"),
        ("1,2,40\n1,3,50\n2,3,60", "line 1: the first numbers"),
        ("# pairs\n0\t0.2\n0.3\t0", "line 2: the numbers have no unit"),
        (&format!(",{}\nr0,1", names.join(",")), "line 1: the table has more than 256"),
        (&pairs.join("\n"), "line 257: the table has more than 256"),
    ] {
        let error = parse(text).unwrap_err().to_string();
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn header_gives_the_direction() {
    for header in ["receiving_region,sending_region", "toSite,fromSite", "dst,src"] {
        let matrix = read(&format!("{header},ms\nb,a,2\na,b,3"));
        assert_eq!((&*matrix.names[0], micros(&matrix)[0][1]), ("a", 2_000), "{header}");
    }
}

#[test]
#[ignore = "slow"]
fn most_regions_fit_in_every_form() {
    let names: Vec<String> = (0..REGIONS_MAX).map(|it| format!("{it:r>NAME_BYTES_MAX$}")).collect();
    let times = vec![vec![123_456; REGIONS_MAX]; REGIONS_MAX];
    for form in [Form::Matrix, Form::Square, Form::Pairs] {
        let text = write(&cells(form, &names, &times, "us"), Some(b'\t'));
        assert!(text.len() as u64 <= BYTES_MAX);
        assert_eq!(parse(&text).unwrap().names.len(), REGIONS_MAX);
    }
}

/// The cells of a table of microseconds.
fn cells(form: Form, names: &[String], micros: &[Vec<u64>], unit: &str) -> Vec<Vec<String>> {
    let numbers = |row: &[u64]| row.iter().map(|it| format!("{it}{unit}")).collect::<Vec<_>>();
    let rows = names.iter().zip(micros).map(|(name, row)| (name.clone(), numbers(row)));
    match form {
        Form::Square => rows.map(|(_, numbers)| numbers).collect(),
        Form::Matrix => {
            let all = [(String::new(), names.to_vec())].into_iter().chain(rows);
            all.map(|(name, cells)| [vec![name], cells].concat()).collect()
        }
        Form::Pairs => {
            let pairs = rows.flat_map(|(from, numbers)| {
                names.iter().zip(numbers).map(move |(to, it)| vec![from.clone(), to.clone(), it])
            });
            [["from", "to", "latency"].map(String::from).to_vec()]
                .into_iter()
                .chain(pairs)
                .collect()
        }
    }
}

/// Writes CSV, or Markdown if there is no separator.
fn write(rows: &[Vec<String>], separator: Option<u8>) -> String {
    let Some(separator) = separator else {
        let mut lines: Vec<_> =
            rows.iter().map(|row| format!("| {} |\n", row.join(" | "))).collect();
        lines.insert(1, "|---".repeat(rows[0].len()) + "|\n");
        return lines.concat();
    };
    let mut writer = csv::WriterBuilder::new().delimiter(separator).from_writer(Vec::new());
    rows.iter().for_each(|row| writer.write_record(row).unwrap());
    String::from_utf8(writer.into_inner().unwrap()).unwrap()
}

proptest! {
    #[test]
    #[ignore = "slow"]
    fn any_written_table_is_read_back(
        (names, mut times) in prop::collection::btree_set("r[a-z ,;é-]{0,6}[a-z]", 2..6)
            .prop_flat_map(|names| {
                let row = prop::collection::vec(10..60_000_000_u64, names.len());
                (Just(Vec::from_iter(names.clone())), prop::collection::vec(row, names.len()))
            }),
        form in prop::sample::select(&[Form::Matrix, Form::Square, Form::Pairs][..]),
        separator in prop::option::of(prop::sample::select(&b"\t;,|"[..])),
        (is_round_trip, is_bare, is_below) in any::<(bool, bool, bool)>(),
    ) {
        (0..names.len()).for_each(|region| times[region][region] %= 10);
        let table = write(&cells(form, &names, &times, if is_bare { "" } else { "us" }), separator);
        let caption = if is_round_trip { "Round-trip times (µs)\n" } else { "Times (µs)\n" };
        let text = if is_below { table + caption } else { format!("{caption}{table}") };
        let matrix = read(&text);
        let nanos_per = if is_round_trip { 500 } else { 1_000 };
        let row = |row: &Vec<u64>| row.iter().map(|it| Duration::from_nanos(it * nanos_per)).collect();
        let expected: Vec<Vec<Duration>> = times.iter().map(row).collect();
        prop_assert_eq!(&matrix.latencies[..], &expected[..], "{}", text);
        prop_assert!(form == Form::Square || matrix.names == names, "{}", text);
    }

    #[test]
    #[ignore = "slow"]
    fn pair_columns_are_found_in_any_order(
        order in Just(vec![0, 1, 2, 3, 4, 5]).prop_shuffle(),
        count in 3..7_usize,
        pattern in prop::sample::select(&["#", "10.0.0.#", "fe80::#", "#-gcp--eu", "site#"][..]),
        heading in prop::sample::select(&["latency", "avgDelay", "Dauer"][..]),
        separator in prop::option::of(prop::sample::select(&b"\t;,| "[..])),
        (is_triangle, base) in (any::<bool>(), 20..500_usize),
    ) {
        let name = |region: usize| pattern.replace('#', &region.to_string());
        let mut rows = vec![["here", "there", heading, "mbps", "state", "id"].map(String::from)];
        let pairs = || (0..count).flat_map(|a| (0..count).map(move |b| (a, b)));
        for (a, b) in pairs().filter(|(a, b)| !is_triangle || a < b) {
            let [millis, id] = [base + a + b, rows.len()].map(|it| it.to_string());
            rows.push([name(a), name(b), millis, "900".into(), "ok".into(), id]);
        }
        let permute = |row: &[String; 6]| order.iter().map(|it: &usize| row[*it].clone()).collect();
        let text = write(&rows.iter().map(permute).collect::<Vec<_>>(), separator);
        let matrix = read(&text);
        prop_assert_eq!(matrix.names.len(), count, "{}", text);
        let index = |region| matrix.names.iter().position(|it| *it == name(region)).unwrap();
        for (a, b) in pairs().filter(|(a, b)| a != b) {
            let millis = matrix.latencies[index(a)][index(b)].as_millis();
            prop_assert_eq!(millis, (base + a + b) as u128, "{}", text);
        }
    }

    #[test]
    #[ignore = "slow"]
    fn any_text_gives_a_square_matrix_or_an_error(
        parts in prop::collection::vec(
            prop::sample::select(&[
                ",a,b\n", "from,to,rtt\n", "a,b,1\n", "0,2\n", "|-|\n", "a", "b", ",", ",1", "1",
                "\n", "\"", ";", "|", " ", "é (s)", "-", "x,y,éRttµs\n", "1,2,3\n",
            ][..]),
            0..16,
        ),
    ) {
        if let Ok(LatencyMatrix { names, latencies, .. }) = parse(&parts.concat()) {
            prop_assert!(!names.is_empty() && latencies.len() == names.len());
            prop_assert!(latencies.iter().all(|row| row.len() == names.len()));
        }
    }
}
