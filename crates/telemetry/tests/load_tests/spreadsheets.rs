//! Tests that a file which a spreadsheet has saved gives the same test, or an error that names the cause.

use telemetry::load_tests::LoadTest;

use crate::{error, read};

const JMETER: &str = "timeStamp,elapsed,label,success
1767225600123,40,é,true
1767225600456,1200,é,false
1767225601789,50,é,true
";

#[test]
fn a_table_that_a_spreadsheet_has_saved_gives_the_same_test() {
    let locust = "Name,Request Count,Failure Count,Requests/s\n";
    let plain = read(&format!("{locust}Aggregated,1200,3,12.5\n"));
    assert_eq!((plain.count(), plain.seconds()), (1200.0, 96.0));

    for saved in [
        format!("{locust}Aggregated,\"1,200\",3,12.5\n"),
        format!("sep=,\n{locust}Aggregated,1200,3,\"12,5\"\n"),
        format!("Load test 1.5\n\n{}Aggregated;1.200;3;12,5\n", locust.replace(',', ";")),
    ] {
        assert_eq!(read(&saved), plain, "{saved}");
    }

    assert!(error(&format!("{locust}Aggregated,1200,3,\"20,125\"\n")).contains("decimal or a thousands separator"));
    let with_failures =
        "Name,Request Count,Failure Count,Requests/s,Failures/s\nAggregated,1.200,3,\"12,500\",\"0,1\"\n";
    assert_eq!(read(with_failures), plain);

    let k6 =
        "metric_name;timestamp;metric_value\nhttp_req_duration;1767607200;12.5\nhttp_req_duration;1767607201;1.250\n";
    assert_eq!(read(&k6.replace('.', ",")), read(k6));
}

#[test]
fn encodings_line_ends_and_notations_do_not_change_a_test() {
    let semicolons = JMETER.replace(',', ";");
    for saved in [
        format!("\u{feff}{JMETER}"),
        format!("Results\r\r{}", JMETER.replace('\n', "\r")),
        JMETER.replace('\n', "\r\n"),
        JMETER.to_uppercase(),
        JMETER.lines().map(|line| format!("\"{}\"\n", line.replace(',', "\",\""))).collect(),
        semicolons.replace("1200", "1.200"),
        semicolons.replace("1200", "1,200"),
        semicolons
            .replace("17672256", "1,7672256")
            .replace(";40", "E+12;40")
            .replace(";12", "E+12;12")
            .replace(";50", "E+12;50"),
    ] {
        assert_eq!(read(&saved), read(JMETER), "{saved}");
    }

    let units = || "\u{feff}".encode_utf16().chain(JMETER.encode_utf16());
    let little_endian = Vec::from_iter(units().flat_map(u16::to_le_bytes));
    let big_endian = Vec::from_iter(units().flat_map(u16::to_be_bytes));
    let windows_1252 = Vec::from_iter(semicolons.replace("1200", "1\u{a0}200").chars().map(|letter| letter as u8));
    for bytes in [little_endian, big_endian, windows_1252] {
        assert_eq!(LoadTest::read(&mut bytes.as_slice()).unwrap(), [read(JMETER)]);
    }

    let locust = "Name;Request Count;Failure Count;Requests/s;95,00 %\nAggregated;100;0;12,5;90\n";
    assert_eq!(read(locust).quantiles, [(0.95, 0.09)]);
}

#[test]
fn a_loss_of_information_is_an_error_that_names_it() {
    let jmeter = "timeStamp;elapsed;success\r\n";
    let k6 = "metric_name;timestamp;metric_value;expected_response\n";
    let locust = "Timestamp,Name,Requests/s,Total Request Count,Total Failure Count\n";
    for (text, expected) in [
        (format!("{jmeter}1,76723E+12;40;true\n1,76723E+12;41;true"), "timestamps are rounded"),
        (format!("{locust}1.77E+09,Aggregated,1,1,0\n1.77E+09,Aggregated,1,2,0"), "timestamps are rounded"),
        (format!("Title\r\n{jmeter}\r\n00:02.0;40;true"), "line 4: `timeStamp` must be a Unix time"),
        (format!("{jmeter}46023,5;40;true"), "line 2: `timeStamp` must be a Unix time"),
        (format!("{jmeter}1767225600123;2.000;true"), "line 2: `elapsed` is \"2.000\", which may have a decimal"),
        (format!("{jmeter}1767225600123;40;WAHR"), "`success` must be true or false"),
        (format!("{k6}http_req_duration;1767225601;40;VRAI"), "`expected_response` must be true or false"),
        (format!("{k6}http_req_duration;1767225601;43.123.456;\nhttp_req_blocked;1767225601;0.123456;"), "mix decimal"),
        ("PK\u{3}\u{4}".to_owned(), "workbook"),
    ] {
        assert!(error(&text).contains(expected), "{text}: {}", error(&text));
    }
}
