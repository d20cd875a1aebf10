//! Reads the CSV files of k6, JMeter and Locust.

use std::io::BufRead;

use csv::{ByteRecord, ReaderBuilder};
use sim_core::spreadsheet_numbers::{self, Decimal};

use super::{LoadTest, Request, add, k6};
use crate::{Interval, time};

const K6: &[&str] = &["metric_name", "timestamp", "metric_value"];
const JMETER: &[&str] = &["timeStamp", "elapsed", "success"];
const LOCUST: &[&str] = &["Name", "Request Count", "Failure Count", "Requests/s"];
/// The columns by which each kind of table is recognised.
const COLUMNS: [&[&str]; 3] = [K6, JMETER, LOCUST];
/// The columns that show the decimal separator of a file.
const FRACTIONAL: [&str; 4] = ["metric_value", "Requests/s", "Average Response Time", "Total Average Response Time"];
/// The start of the message of a JMeter sample that only sums up other samples.
const TRANSACTION: &str = "Number of samples in transaction";
/// The name of Locust's row for all requests.
const AGGREGATED: &str = "Aggregated";

/// The most lines before the header, such as a title or Excel's `sep=,`.
const TITLE_LINES_MAX: usize = 10;

/// How a table is written.
#[derive(Clone, Copy)]
pub(super) struct Layout {
    title_lines: usize,
    delimiter: u8,
    decimal: Decimal,
}

impl Layout {
    /// The layout of a file that begins with `start`. `None` if it has no known header.
    pub(super) fn of(start: &str) -> Option<Layout> {
        let is_header = |line: &str| COLUMNS.iter().any(|names| names.iter().all(|name| line.contains(name)));
        let mut lines = start.lines().take(TITLE_LINES_MAX + 1).enumerate();
        let (title_lines, header) = lines.find(|(_, line)| is_header(line))?;
        let occurrences = |delimiter: &u8| header.bytes().filter(|byte| byte == delimiter).count();
        let delimiter = [b',', b';', b'\t', b'|'].into_iter().max_by_key(occurrences)?;

        let table = String::from_iter(start.split_inclusive('\n').skip(title_lines));
        let mut reader = ReaderBuilder::new().delimiter(delimiter).flexible(true).from_reader(table.as_bytes());
        let names = reader.headers().ok()?.clone();
        let shown = reader.records().flatten().find_map(|record| {
            let mut numbers = names.iter().zip(&record).filter(|(name, _)| FRACTIONAL.contains(&name.trim()));
            numbers.find_map(|(_, cell)| Decimal::shown_by(cell.trim()))
        });

        let usual = if delimiter == b',' { Decimal::Point } else { Decimal::Unknown };
        Some(Layout { title_lines, delimiter, decimal: shown.unwrap_or(usual) })
    }
}

struct Row<'a> {
    decimal: Decimal,
    header: &'a [String],
    cells: &'a ByteRecord,
}

impl<'a> Row<'a> {
    fn text(&self, column: &str) -> Option<&'a str> {
        str::from_utf8(self.cells.get(self.header.iter().position(|name| name == column)?)?).ok().map(str::trim)
    }

    fn number(&self, column: &str) -> Option<f64> {
        let text = self.text(column)?;
        let plain = text.parse().ok().filter(|_| self.decimal != Decimal::Comma);
        let number = plain.or_else(|| match spreadsheet_numbers::number(text, self.decimal) {
            Ok((number, "")) => Some(number),
            _ => None,
        });
        number.filter(|number: &f64| number.is_finite() && *number >= 0.0)
    }
}

/// The totals of a Locust test at one time.
struct Totals {
    at: f64,
    count: f64,
    failed: f64,
    quantiles: Vec<(f64, f64)>,
}

pub(super) fn read(input: &mut dyn BufRead, layout: Layout) -> Result<LoadTest, String> {
    let Layout { title_lines, delimiter, decimal } = layout;
    for _ in 0..title_lines {
        input.skip_until(b'\n').map_err(|error| error.to_string())?;
    }

    let mut reader = ReaderBuilder::new().delimiter(delimiter).flexible(true).from_reader(input);
    let header = reader.headers().map_err(|error| error.to_string())?;
    let header: Vec<String> = header.iter().map(|name| name.trim().to_owned()).collect();
    let has = |columns: &[&str]| columns.iter().all(|column| header.iter().any(|name| name == column));
    let (is_k6, is_jmeter) = (has(K6), has(JMETER));
    let (mut requests, mut totals, mut broken) = (Vec::new(), Vec::new(), 0);
    let mut has_other_rows = false;
    let mut cells = ByteRecord::new();
    while reader.read_byte_record(&mut cells).map_err(|error| error.to_string())? {
        let row = Row { decimal, header: &header, cells: &cells };
        if cells.iter().all(|cell| cell.trim_ascii().is_empty()) {
            continue;
        } else if is_k6 && row.text("metric_name") == Some(k6::DURATION) {
            let sample = row.text("timestamp").and_then(time::parse).zip(row.number("metric_value"));
            let sample = sample.map(|(end, value)| k6::request(end, value, &|name| row.text(name)));
            add(sample, &mut requests, &mut broken)?;
        } else if is_jmeter && !row.text("responseMessage").is_some_and(|text| text.starts_with(TRANSACTION)) {
            add(jmeter(&row), &mut requests, &mut broken)?;
        } else if !is_k6 && !is_jmeter && row.text("Name") == Some(AGGREGATED) {
            let own = locust(&row);
            broken += u64::from(own.is_none());
            totals.extend(own);
        } else {
            has_other_rows = true;
        }
    }
    Ok(match () {
        () if is_k6 => LoadTest::of_requests("k6 CSV", requests, broken),
        () if is_jmeter && requests.is_empty() && has_other_rows => {
            return Err("it has only transactions; turn off `Generate parent sample`".to_owned());
        }
        () if is_jmeter => LoadTest::of_requests("JMeter CSV", requests, broken),
        () => {
            let is_history = has(&["Timestamp"]);
            // With --csv-full-history, the percentiles are those of the last seconds, and only the median is of the whole.
            let mut test = of_totals(&totals, is_history)?;
            test.quantiles.retain(|(share, _)| *share == 0.5 || !(is_history && has_other_rows));
            LoadTest { broken, ..test }
        }
    })
}

fn jmeter(row: &Row<'_>) -> Option<Request> {
    Some(Request {
        start: time::parse(&row.text("timeStamp")?.replace('/', "-"))?,
        latency: row.number("elapsed")? / 1e3,
        is_ok: row.text("success")?.to_lowercase().parse().ok()?,
        is_timeout: row.text("responseCode").is_some_and(|code| code.contains("SocketTimeoutException")),
    })
}

fn locust(row: &Row<'_>) -> Option<Totals> {
    let total = |column: &str| row.number(&format!("Total {column}")).or_else(|| row.number(column));
    let count = total("Request Count")?;
    let quantiles = [(0.5, total("Median Response Time")), (0.95, row.number("95%")), (0.99, row.number("99%"))];
    Some(Totals {
        at: row.number("Timestamp").or_else(|| Some(count / row.number("Requests/s")?))?,
        count,
        failed: total("Failure Count")?,
        quantiles: quantiles.into_iter().filter_map(|(share, value)| Some((share, value? / 1e3))).collect(),
    })
}

fn of_totals(totals: &[Totals], is_history: bool) -> Result<LoadTest, String> {
    // Locust's web interface can reset the totals.
    let parts = totals.chunk_by(|a, b| a.count <= b.count && a.at <= b.at);
    let mut tests = parts.filter_map(|part| Some((part, part.last().filter(|last| last.count > 0.0)?)));
    let Some((totals, last)) = tests.next() else { return Ok(LoadTest::default()) };
    if tests.next().is_some() {
        return Err("its totals were reset, so it has several tests; keep the rows of one".to_owned());
    }
    let mut points = Vec::from_iter(totals.iter().map(|own| (own.at, own.count)));
    points.drain(..points.iter().rposition(|(_, count)| *count == 0.0).unwrap_or(0));
    points.truncate(points.iter().position(|(_, count)| *count == last.count).map_or(0, |at| at + 1));
    if points[0].1 > 0.0 {
        points.insert(0, (if is_history { points[0].0 - 1.0 } else { 0.0 }, 0.0));
    }
    let interval = |pair: &[(f64, f64)]| Interval {
        start: pair[0].0 - points[0].0,
        length: pair[1].0 - pair[0].0,
        count: pair[1].1 - pair[0].1,
    };
    Ok(LoadTest {
        format: if is_history { "Locust history" } else { "Locust statistics" },
        arrivals: points.windows(2).map(interval).collect(),
        failed: last.failed,
        quantiles: last.quantiles.clone(),
        has_failed_latencies: true,
        ..LoadTest::default()
    })
}
