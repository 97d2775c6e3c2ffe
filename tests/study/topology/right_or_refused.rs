//! A study on a topology file or a latency table gives the right figure, or is refused with the
//! option that settles it. Each case runs through `simulate` and through an experiment file.

use std::fs;

use serde_json::Value;

use super::imported::{gzip, utf16};
use crate::harness::{Lab, Run};

/// Options, as keys and values.
type Options<'a> = &'a [(&'a str, &'a str)];

/// A study that sends one message from node 1, and reads the file `input`.
struct Study {
    lab: Lab,
    topology: &'static str,
    options: Options<'static>,
}

impl Study {
    fn of_links(file: impl AsRef<[u8]>) -> Self {
        Self::new(file, "file:input", &[])
    }

    /// Three nodes, of which the first is in the table's last region.
    fn of_regions(file: impl AsRef<[u8]>) -> Self {
        let options = &[("num-nodes", "3"), ("regions", "input"), ("placement", "ap:1,eu")];
        Self::new(file, "full", options)
    }

    fn new(file: impl AsRef<[u8]>, topology: &'static str, options: Options<'static>) -> Self {
        let lab = Lab::new();
        fs::write(lab.directory().join("input"), file).unwrap();
        Self { lab, topology, options }
    }

    /// Runs `simulate` and `run-experiment`.
    fn run(&self, more: Options<'_>) -> [Run; 2] {
        let mut line = format!("simulate {} --from 1 --seed 1 --json", self.topology);
        let mut keys = format!("topology = '{}'\nfrom = 1\nseeds = 1\n", self.topology);
        for (key, value) in self.options.iter().chain(more) {
            line +=
                &if *value == "true" { format!(" --{key}") } else { format!(" --{key}={value}") };
            keys += &format!("{key} = '{value}'\n");
        }

        fs::write(self.lab.directory().join("study.toml"), keys).unwrap();
        let _ = fs::remove_dir_all(self.lab.directory().join("out"));
        [self.lab.run(&line), self.lab.run("run-experiment study.toml --out out --json")]
    }

    #[track_caller]
    fn is_refused(&self, options: Options<'_>, parts: &[&str]) -> &Self {
        for run in self.run(options) {
            let error = run.fails_usage(parts[0]);
            let error = error.split_whitespace().collect::<Vec<_>>().join(" ");
            assert!(parts.iter().all(|part| error.contains(part)), "{parts:?}: {error}");
        }
        self
    }

    /// Asserts when the last node has the message, in whole milliseconds.
    #[track_caller]
    fn takes(&self, options: Options<'_>, millis: u64) -> &Self {
        let [single, experiment] = self.run(options).map(|run| {
            assert!(!run.stderr.contains("warning"), "{run:?}");
            serde_json::from_str::<Value>(&run.ok("a study")).unwrap()
        });
        let mean = &experiment["cases"][0]["figures"]["last_delivery_us"]["mean"];
        let times = [&single["everywhere_after_us"], mean];
        assert_eq!(times.map(|it| it.as_f64().unwrap() as u64 / 1_000), [millis; 2], "{options:?}");
        self
    }
}

#[test]
fn delay_and_rtt_are_applied() {
    Study::of_links("Node1,Node2,Delay(ms)\na,b,20\nb,c,30\n").takes(&[], 50);
    Study::of_links("from,to,avg_rtt\na,b,20\nb,c,30\n")
        .takes(&[], 25)
        .takes(&[("round-trip", "no")], 50);
}

#[test]
fn missing_latency_needs_a_delay() {
    let study = Study::of_links("from,to,latency_ms\na,b,20\nb,c,30\na,c,n/a\n");
    study.is_refused(&[], &["line 4", "--delay"]).takes(&[("delay", "40ms")], 40);
    study.lab.run("aggregate-network sum --simulated file:input").fails_usage("aggregation");
}

#[test]
fn caption_that_contradicts_the_reading_is_refused() {
    Study::of_links("RTT in microseconds\nfrom,to,latency\na,b,40000\nb,c,20000\n")
        .is_refused(&[], &["--latency-unit"])
        .is_refused(&[("latency-unit", "us")], &["--round-trip"])
        .takes(&[("latency-unit", "us"), ("round-trip", "yes")], 30);
    Study::of_links("# round-trip times\nfrom,to,latency_ms\na,b,40\nb,c,20\n")
        .is_refused(&[], &["--round-trip"])
        .takes(&[("round-trip", "no")], 60);
    Study::of_links("# RTT in ms\nfrom,to,rtt_ms\na,b,40\nb,c,20\n").takes(&[], 30);
}

#[test]
fn links_outside_the_file_need_a_delay() {
    let study = Study::of_links("from,to,latency_ms\na,b,100\nb,c,100\n");
    study.is_refused(&[("partners", "everybody")], &["--delay"]);
    study.lab.run("simulate file:input --add 1").fails_usage("adding a node");
    study.lab.ok("simulate file:input --add 1 --delay 100ms");
}

#[test]
fn later_delay_fills_no_gap() {
    let study = Study::of_links("from,to,latency_ms\na,b,20\nb,c,n/a\n");
    study.lab.run("simulate file:input --delay 50ms --at 5s").fails_usage("a later delay");
}

#[test]
fn invalid_or_conflicting_latency_is_refused() {
    for rows in ["a,b,20\nb,c,timeout\n", "a,b,20\na,b,80\n"] {
        Study::of_links(format!("from,to,latency_ms\n{rows}"))
            .is_refused(&[("delay", "1ms")], &["latency", "line 3"]);
    }
}

#[test]
fn unclear_latency_column_needs_its_option() {
    Study::of_links("from,to,min_rtt,max_rtt\na,b,20,60\n")
        .is_refused(&[], &["min_rtt", "max_rtt", "--map-column"])
        .is_refused(&[("latency-column", "rtt")], &["`rtt`", "--latency-column"])
        .takes(&[("map-column", "max_rtt=rtt,*=unused")], 30)
        .takes(&[("latency-column", "3"), ("map-column", "4=unused")], 10);
    Study::of_links("a,b,20 ms\n")
        .is_refused(&[], &["column 3", "--map-column", "--delay"])
        .takes(&[("map-column", "3=latency")], 20)
        .takes(&[("latency-column", "3")], 20)
        .takes(&[("delay", "5ms")], 5);
    Study::of_links("from,to,half_rtt\na,b,20\n")
        .is_refused(&[], &["half_rtt", "--round-trip=no"])
        .takes(&[("round-trip", "no")], 20);
}

#[test]
fn numbers_that_may_be_seconds_need_a_unit() {
    for study in [
        Study::of_links("from,to,delay\na,b,0.25\n"),
        Study::of_links("from,to,latency,unit\na,b,0.125,s\nb,c,0.125,s\n"),
        Study::of_regions("one-way,eu,ap\neu,0,0.25\nap,0.25,0\n"),
    ] {
        study.is_refused(&[], &["--latency-unit s"]).takes(&[("latency-unit", "s")], 250);
    }
    Study::of_links("from,to,latency,unit\na,b,2000,us\n").is_refused(&[], &["--latency-unit"]);
}

#[test]
fn unclear_bandwidth_is_refused_if_messages_have_a_size() {
    Study::of_links("from,to,latency_ms,bandwidth\na,b,20,10\n")
        .is_refused(&[("size", "1MB")], &["bandwidth_mbps", "--uplink unlimited"])
        .takes(&[("size", "100"), ("uplink", "unlimited")], 20)
        .takes(&[], 20);
    Study::of_links(
        "graph [ node [ id 1 host_bandwidth_up 10 ] node [ id 2 ] edge [ source 1 target 2 ] ]",
    )
    .is_refused(&[], &["host_bandwidth_up", "--uplink"])
    .takes(&[("uplink", "1Gbit")], 1);
}

#[test]
fn unapplied_loss_needs_the_option() {
    Study::of_links("from,to,loss\na,b,0.5\n")
        .is_refused(&[], &["`loss`", "--map-column loss=packet_loss"])
        .takes(&[("loss", "0%")], 1);
}

#[test]
fn first_row_that_may_be_counts_needs_header() {
    Study::of_links("5 4\n0 1\n1 2\n2 3\n3 4\n")
        .is_refused(&[], &["`5 4`", "--header"])
        .takes(&[("header", "yes")], 4)
        .takes(&[("header", "no")], 5);
}

#[test]
fn directions_need_undirected() {
    for file in [
        "Source,Target,Type\na,b,Directed\nc,b,Directed\n",
        "% asym unweighted\n1 2\n3 2\n",
        "<gexf><graph defaultedgetype='directed'><edges>\
         <edge source='a' target='b'/><edge source='c' target='b'/></edges></graph></gexf>",
    ] {
        Study::of_links(file)
            .is_refused(&[], &["--undirected"])
            .takes(&[("undirected", "true")], 2);
    }
    Study::of_links("digraph { a -> b; b -> a; b -> c; c -> b }").takes(&[], 2);
}

#[test]
fn similar_names_need_the_number_of_nodes() {
    Study::of_links("Bern,Zug\nZug,Bern.\n")
        .is_refused(&[], &["`Bern`", "`Bern.`", "--num-nodes 3"])
        .takes(&[("num-nodes", "3")], 2);
}

#[test]
fn names_match_in_any_case_and_form() {
    Study::of_links("FROM,TO,LATENCY_MS\nBern,Zürich,20\nZU\u{308}RICH,Chur,30\n").takes(&[], 50);
    Study::of_links("Bern,Zug\nZug,bern\n").takes(&[], 1).takes(&[("num-nodes", "3")], 2);
    Study::of_regions("One-way,EU,Ap\neu,2,90\nAP,90,2\n").takes(&[], 90);
    // 100 kB take 80 ms, and their headers a few more.
    for header in ["from,to,bandwidth_mbps", "FROM,TO,BANDWIDTH_MBPS"] {
        Study::of_links(format!("{header}\na,b,10\n")).takes(&[("size", "100kB")], 86);
    }
}

#[test]
fn table_without_a_header_must_have_a_plain_shape() {
    for file in ["NODE a\nNODE b\nNODE c\nEDGE a b\nEDGE b c\n", "1 2\n2 3 0.5\n3 4\n"] {
        Study::of_links(file).is_refused(&[], &["--columns"]);
    }
    Study::of_links("a,b,1,2020\nb,c,1,2021\n")
        .is_refused(&[], &["--columns"])
        .takes(&[("columns", "1,2")], 2);
    Study::of_links("a binds b\nb blocks c\n")
        .is_refused(&[], &["--columns"])
        .takes(&[("columns", "1,3")], 2);

    for file in ["a b\nb c colour=red\n", "a,b,0.5\nb,c,2\n", "a;b;friend\nb;c;kin\n"] {
        Study::of_links(file).takes(&[], 2);
    }
}

#[test]
fn each_column_of_data_is_applied_or_called_unused() {
    Study::of_links("from,to,Time (s)\na,b,0.02\nb,c,0.03\n")
        .is_refused(&[], &["--map-column 'Time (s)=latency_s'"])
        .takes(&[("map-column", "3=latency_s")], 50)
        .takes(&[("map-column", "3=unused")], 2);
    Study::of_links("from,to,Dauer,connected\na,b,40,true\nb,c,60,true\n")
        .is_refused(&[], &["`Dauer`", "`connected`", "--map-column"])
        .is_refused(&[("map-column", "dauer=rtt_ms")], &["connected=unused"])
        .is_refused(&[("map-column", "time=rtt_ms,*=unused")], &["`time`"])
        .takes(&[("map-column", "dauer=rtt_ms,*=unused")], 50);
    Study::of_links(",Id,Source,Target,Weight,Kind\n0,7,a,b,2.5,fibre\n1,8,b,c,1,radio\n")
        .takes(&[], 2);
}

#[test]
fn mapped_loss_is_applied() {
    let study = Study::of_links("from,to,loss_pct\na,b,0\nb,c,100\n");
    study.is_refused(&[], &["--map-column loss_pct=packet_loss_pct"]);
    for run in study.run(&[("map-column", "loss_pct=packet_loss_pct"), ("repair", "off")]) {
        let results: Value = serde_json::from_str(&run.ok("a study")).unwrap();
        let mean = results["cases"][0]["figures"]["coverage"]["mean"].as_f64();
        assert_eq!(results["coverage"].as_f64().or(mean), Some(2.0 / 3.0));
    }
}

#[test]
fn graph_formats_name_their_unused_attributes() {
    let study = Study::of_links("graph { a -- b [metres=70] }");
    for run in study.run(&[]) {
        let results: Value = serde_json::from_str(&run.ok("a study")).unwrap();
        let conditions = [&results["description"], &results["cases"][0]["description"]];
        assert!(conditions.iter().any(|it| it.to_string().contains("metres")), "{results}");
    }
}

#[test]
fn link_keeps_the_latency_of_each_direction() {
    Study::of_links("from,to,latency_ms\na,b,20\nb,a,80\nc,b,7\nb,c,30\n").takes(&[], 50);
    Study::of_links("from,to,latency_ms\n2,1,20\n1,2,80\n").takes(&[], 80);
}

#[test]
fn unclear_numbers_are_refused() {
    Study::of_links("from;to;latency_us\na;b;950,5\nb;c;45.000\n").is_refused(&[], &["decimal"]);
    Study::of_regions("one-way us;eu;ap\neu;0;950,5\nap;45.000;0\n").is_refused(&[], &["decimal"]);
    Study::of_links("from,to,latency_ms\na,b,20\nb,c,0\n").is_refused(&[], &["line 3", "0 ms"]);
    Study::of_links("from,to,latency\na,b,20000\nb,c,30000\n")
        .is_refused(&[], &["--latency-unit"])
        .takes(&[("latency-unit", "us")], 50);
}

#[test]
fn matrix_may_order_its_columns_differently() {
    for table in ["one-way,ap,eu\neu,70,2\nap,2,90\n", "one-way\nap,eu\neu,70,2\nap,2,90\n"] {
        Study::of_regions(table).takes(&[], 90);
    }
}

#[test]
fn addresses_with_ports_need_columns() {
    Study::of_links(
        "10.0.0.1 7001 10.0.0.1 7002\n10.0.0.1 7002 10.0.0.1 7003\n10.0.0.1 7003 10.0.0.1 7004\n",
    )
    .is_refused(&[], &["--columns"])
    .takes(&[("columns", "2,4")], 3);
}

#[test]
fn table_without_a_direction_needs_round_trip() {
    for corner in ["", "Latency (ms)", "delay"] {
        Study::of_regions(format!("{corner},eu,ap\neu,2,90\nap,90,2\n"))
            .is_refused(&[], &["--round-trip ", "--round-trip=no"])
            .takes(&[("round-trip", "yes")], 45)
            .takes(&[("round-trip", "no")], 90);
    }
}

#[test]
fn zeros_are_empty_cells_only_in_a_triangle() {
    Study::of_regions("one-way ms,eu,us,ap\neu,0,45,110\nus,0,0,75\nap,0,0,0\n").takes(&[], 110);
    Study::of_regions("one-way ms,eu,us,ap\neu,0,45,110\nus,45,0,75\nap,0,75,0\n")
        .is_refused(&[], &["line 4", "0ms"]);
}

#[test]
fn links_and_tables_are_decoded_alike() {
    for (study, text) in [
        (Study::of_links as fn(Vec<u8>) -> Study, "from,to,latency (µs)\r\neu,ap,45000\r\n"),
        (Study::of_regions, "one-way (µs),eu,ap\reu,500,45000\rap,45000,500\r"),
    ] {
        study(gzip(text.as_bytes())).takes(&[], 45);
        study(utf16(&format!("\u{feff}{text}"), u16::to_le_bytes)).takes(&[], 45);
        study(text.chars().map(|latin| latin as u8).collect())
            .is_refused(&[], &["line 1", "UTF-8", "--encoding"])
            .takes(&[("encoding", "windows-1252")], 45);
        study(b"PK\x03\x04\x14\0".into()).is_refused(&[], &["workbook"]);
    }
}
