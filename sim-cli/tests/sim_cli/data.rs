//! Scenarios that name CSV files of round trips and of outages.

use std::path::Path;

use crate::support::{command, directory, read, write};

const ROUND_TRIPS: &str = "source,Zürich,New York\nZürich,,90.5\nNew York,88,\n";
const OUTAGES: &str = "node,start_day,end_day,class\n1,3.5,3.75,disk\n3,3.625,4.125,power\n";

const SCENARIO: &str = "round_trips.file = 'rtt.csv'\noutages = { file = 'outages.csv', speedup = 1440 }\n\
                        cluster.joined = true";

/// What the files mean.
const PLAIN: &str = "lasts = '168s'\ncluster = { nodes = 4, joined = true }\n\
    network.regions = { names = ['Zürich', 'New York'], nodes = [2, 2], distances = [['0s', '45250us'], ['44ms', '0s']] }\n\
    fault = [{ at = '10s', for = '15s', power_off.nodes = 1 }, { at = '17500ms', for = '30s', power_off.nodes = 3 }]";

fn write_files(at: &Path, round_trips: &[u8], outages: &[u8]) {
    std::fs::create_dir_all(at.join("data")).unwrap();
    write(at, "data/s.toml", SCENARIO);
    std::fs::write(at.join("data/rtt.csv"), round_trips).unwrap();
    std::fs::write(at.join("data/outages.csv"), outages).unwrap();
}

#[test]
fn files_give_the_same_run_however_they_are_saved() {
    let dir = directory();
    let at = dir.path();
    write(at, "plain.toml", PLAIN);
    let (_, expected, errors) = command(at, "run plain.toml --json");
    assert!(expected.contains("\"trace\""), "{errors}");
    let variants: [fn(&str) -> Vec<u8>; 6] = [
        |text| text.into(),
        |text| format!("\u{feff}{}", text.replace('\n', "\r\n")).into(),
        |text| {
            format!(
                "sep=;\nA title;;\n;;\n{};;\n",
                text.replace(',', ";").replace('.', ",")
            )
            .into()
        },
        |text| {
            format!(
                "\"{}\"",
                text.trim().replace(',', "\", \"").replace('\n', "\"\r\"")
            )
            .into()
        },
        |text| text.chars().map(|letter| letter as u8).collect(),
        |text| {
            let text = format!("\u{feff}{}", text.replace(',', "\t"));
            text.encode_utf16().flat_map(u16::to_le_bytes).collect()
        },
    ];
    for (nth, saved) in variants.into_iter().enumerate() {
        write_files(at, &saved(ROUND_TRIPS), &saved(OUTAGES));
        let (_, json, errors) = command(at, "run data/s.toml --json");
        assert_eq!(json, expected, "variant {nth}: {errors}");
    }

    let pairs = "a,b,seconds\nZürich,New York,0.0905\nNew York,Zürich,0.088\n";
    let dates = "up,host,down\n2026-07-01 06:00,node-1,2026-07-01\n2026-07-01T15:00:00Z,node-3,2026-07-01 03:00:00\n";
    write_files(at, pairs.as_bytes(), dates.as_bytes());
    let columns =
        "--set round_trips.columns=['a','b','seconds'] --set outages.columns=['host','down','up']";
    let (_, json, errors) = command(at, &format!("run data/s.toml --json --nodes 4 {columns}"));
    assert_eq!(json, expected, "{errors}");
}

#[test]
fn samples_dates_and_notes_are_read_as_they_are_meant() {
    let dir = directory();
    let at = dir.path();
    write(at, "plain.toml", PLAIN);
    let (_, expected, _) = command(at, "run plain.toml --json");
    let pings = "a,b,min\nZürich,New York,90\nZürich,New York,91\n\
                 New York,Zürich,700\nNew York,Zürich,88\nNew York,Zürich,80\n";
    let note = "\"A \"\"disk\"\".\nReplaced sda, sdb, a cable, and the fan.\"";
    for (times, order) in [
        (
            [
                "7/1/26 0:00",
                "7/1/26 6:00 AM",
                "7/1/26 3:00",
                "7/1/26 3:00 PM",
            ],
            "mdy",
        ),
        (
            [
                "30/06/2026 21:00",
                "01/07/2026 3:00",
                "01/07/2026",
                "01/07/2026 12:00",
            ],
            "",
        ),
        (
            [
                "01.07.2026",
                "01.07.2026 06:00",
                "01.07.2026 03:00",
                "01.07.2026 15:00",
            ],
            "",
        ),
        (
            [
                "2026-07-01T02:00:00.0+02:00",
                "2026-07-01T06:00Z",
                "2026-07-01 12:00:00.0+09:00",
                "1 Jul 2026 10:00 -0500",
            ],
            "",
        ),
    ] {
        let [a, b, c, d] = times;
        let outages = format!("node,start,end,cause\n1,{a},{b},{note}\n3,{c},{d},\n");
        write_files(at, pings.as_bytes(), outages.as_bytes());
        let mut line =
            "run data/s.toml --json --set round_trips.columns=['a','b','min']".to_owned();
        if !order.is_empty() {
            line += &format!(" --set outages.date_order={order}");
        }
        let (_, json, errors) = command(at, &line);
        assert_eq!(json, expected, "{a}: {errors}");
    }
}

#[test]
fn a_shortened_trace_leaves_time_for_its_last_outage_and_counts_the_judged_ones() {
    let dir = directory();
    let at = dir.path();
    write(
        at,
        "o.csv",
        "node,start_s,end_s\n1,0,40\n2,20,21\n3,49,90\n4,200,240\n",
    );
    let scenario = "outages.file = 'o.csv'\ncluster = { nodes = 8, joined = true }";
    write(at, "s.toml", scenario);
    let (code, _, errors) = command(
        at,
        "run s.toml --set lasts=1m --set expect.detected_within=35s",
    );
    assert_eq!(code, Some(0), "{errors}");
    for wanted in [
        "has 4 outages: 2 are run",
        "1 is judged",
        "1 ends before that deadline",
    ] {
        assert!(errors.contains(wanted), "{errors}");
    }
}

#[test]
fn a_node_whose_outage_outlasts_the_run_stays_down() {
    let dir = directory();
    let at = dir.path();
    for row in ["2,3.75,,power", "2,3.75,30,power"] {
        let outages = format!("{OUTAGES}{row}\n");
        write_files(at, ROUND_TRIPS.as_bytes(), outages.as_bytes());
        let (code, text, errors) = command(at, "run data/s.toml --set lasts=168s");
        assert_eq!(code, Some(0), "{row}: {errors}");
        assert!(text.contains("all views agree"), "{row}: {text}");
    }
}

#[test]
fn a_bad_file_is_refused_with_its_line_and_cause() {
    let dir = directory();
    let at = dir.path();
    let with_row = |row| (ROUND_TRIPS.to_owned(), format!("{OUTAGES}\n{row}\n"));
    let with_matrix = |text: &str| (text.to_owned(), OUTAGES.to_owned());
    let with_dates = |start, end| {
        (
            ROUND_TRIPS.to_owned(),
            format!("node,start,end\n1,{start},{end}\n"),
        )
    };
    for ((round_trips, outages), wanted) in [
        (
            with_row("2,soon,5,"),
            "outages.csv, line 5: \"start_day\" is \"soon\"",
        ),
        (
            with_row("2,5,4,"),
            "line 5: \"end_day\" is \"4\", expected a time after the start",
        ),
        (
            with_row("9,5,6,"),
            "line 5: \"node\" is \"9\", expected one of the scenario's 4 nodes",
        ),
        (with_row("2,5"), "line 5: it is cut short"),
        (with_row("2,5,5,6,x"), "line 5: it has 5 cells"),
        (
            with_row("2,5,6,\"open\n1,7,8,x"),
            "line 5: a quote is not closed",
        ),
        (
            with_row("2,5,6,\"open\n1,7,8,\"closed\""),
            "line 5: a quote is not closed",
        ),
        (
            with_dates("1/2/2026", "3/2/2026"),
            "set `date_order` to \"dmy\" or \"mdy\"",
        ),
        (
            with_dates("13/1/2026", "1/14/2026"),
            "\"end\" is \"1/14/2026\"",
        ),
        (
            with_dates("2026-01-02 9:00+02:00", "2026-01-02 9:30"),
            "in all dates, or in none",
        ),
        (
            with_dates("2026-01-02 9:00 CET", ""),
            "an offset such as +02:00",
        ),
        (
            with_row("2,5,900000,"),
            "compress it with `outages.speedup`",
        ),
        (with_matrix(""), "rtt.csv is empty"),
        (
            with_matrix("x,a,b\na,,-3\n"),
            "rtt.csv, line 2: \"b\" is \"-3\"",
        ),
        (with_matrix("x;a;b\na;;1,200\n"), "set `decimal`"),
        (
            with_matrix("x,a,b,c\na,,1,2\n"),
            "no round trip between \"b\" and \"c\"",
        ),
    ] {
        write_files(at, round_trips.as_bytes(), outages.as_bytes());
        let (code, _, errors) = command(at, "run data/s.toml --nodes 4");
        assert_eq!(code, Some(2), "{wanted}: {errors}");
        assert!(errors.contains(wanted), "{wanted}: {errors}");
    }
}

#[test]
fn a_shrunk_scenario_needs_no_other_file() {
    let dir = directory();
    let at = dir.path();
    write_files(at, ROUND_TRIPS.as_bytes(), OUTAGES.as_bytes());
    command(
        at,
        "shrink data/s.toml --set expect.detected_within=1ms --seed 0 --tries 2 --out small.toml",
    );
    std::fs::remove_dir_all(at.join("data")).unwrap();
    assert!(read(at, "small.toml").contains("New York"));
    assert_eq!(command(at, "run small.toml").0, Some(1));
}
