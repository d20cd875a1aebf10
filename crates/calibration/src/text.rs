//! Formats the calibration report: the files read, measured versus simulated values, the limits that the telemetry does
//! not reveal, and the verdict.

use crate::{Agreement, Calibration, EndpointMetrics, Reconciled, Recordings, Row, Verdict};
use reports::terminal::quantity;
use serde_json::{Value, json};

use reports::text_table::aligned;

/// The maximum number of items shown in each section of the report without `--verbose`.
const SHOWN: usize = 12;

/// Formats the calibration report for the terminal.
pub fn text(recordings: &Recordings, calibration: &Calibration, is_verbose: bool) -> String {
    let file = |(file, format): (&crate::ImportSummary, &&str)| {
        let broken = match file.broken {
            0 => String::new(),
            count => format!("; skipped {count} malformed lines, starting at line {}", file.first_broken),
        };
        format!("{}: {} {}, {format}{broken}", file.file, file.count, file.what)
    };
    let unknown =
        |entry: &crate::Unknown| format!("{}: {}\n    To settle it, {}.", entry.about, entry.limit, entry.measure);
    let part = if calibration.is_held_out { " IN THE LAST QUARTER" } else { "" };
    let [endpoints, entry_points] =
        ["ENDPOINTS", "ENTRY POINTS"].map(|rows| format!("{rows}{part}, SIMULATED (MEASURED)"));
    let sections = [
        ("TELEMETRY", recordings.files.iter().zip(recordings.formats()).map(file).collect()),
        ("NOTES ON THE TELEMETRY", calibration.notes.clone()),
        ("TOTALS", totals(&calibration.totals)),
        (endpoints.as_str(), table(&calibration.endpoints)),
        (entry_points.as_str(), table(&calibration.entry_points)),
        ("UNKNOWN LIMITS", calibration.unknowns.iter().map(unknown).collect()),
    ];
    let mut text = String::new();
    for (title, items) in sections.into_iter().filter(|(_, items)| !items.is_empty()) {
        let shown = if is_verbose || items.len() <= SHOWN + 2 { items.len() } else { SHOWN };
        text += &format!("{title}\n");
        text.extend(items[..shown].iter().map(|item| format!("  {item}\n")));
        if shown < items.len() {
            text += &format!("  and {} more; add --verbose to see them\n", items.len() - shown);
        }
        text.push('\n');
    }
    text + &verdict(calibration) + "\n"
}

pub fn verdict(calibration: &Calibration) -> String {
    let start = match calibration.verdict {
        Verdict::Matches => "The simulation matches the recording",
        Verdict::Mismatch => "Mismatch",
        _ => "Not validated",
    };
    format!("{start}. {}\n{}", calibration.summary, calibration.advice)
}

/// Formats measured and simulated metrics as a table, with a header and one line per row.
fn table(rows: &[Row]) -> Vec<String> {
    let milliseconds = |seconds: f64| match seconds * 1e3 {
        millis if millis < 10.0 => format!("{millis:.2}"),
        millis if millis < 100.0 => format!("{millis:.1}"),
        millis => format!("{millis:.0}"),
    };
    let cells = |metrics: &EndpointMetrics| {
        let [p50, p95, p99] = metrics.latency.map(|latency| latency.map(milliseconds));
        let decimals = |rate: f64| match rate {
            ..0.001 => 6,
            ..0.1 => 4,
            _ => 1,
        };
        let rate = metrics.rate.map(|rate| format!("{rate:.*}", decimals(rate)));
        [rate, metrics.ok.map(|ok| format!("{:.1}%", 100.0 * (1.0 - ok))), p50, p95, p99]
    };
    let line = |row: &Row| {
        let pair = |(simulated, measured): (Option<String>, Option<String>)| {
            format!("{} ({})", simulated.as_deref().unwrap_or("-"), measured.as_deref().unwrap_or("-"))
        };
        std::iter::once(row.place.clone())
            .chain(cells(&row.simulated).into_iter().zip(cells(&row.measured)).map(pair))
            .collect()
    };
    let header = ["", "req/s", "errors", "p50 ms", "p95 ms", "p99 ms"].map(str::to_owned).to_vec();
    aligned(header, rows.iter().map(line).collect())
}

/// Formats the recorded and simulated totals as a table. Those that differ come first.
fn totals(rows: &[Reconciled]) -> Vec<String> {
    let line = |row: &Reconciled| {
        let [recorded, simulated] = [row.recorded, row.simulated].map(|value| quantity(value, row.unit));
        vec![row.what.clone(), row.source.to_owned(), recorded, simulated, row.agreement.label().to_owned()]
    };
    let (wrong, right): (Vec<_>, Vec<_>) = rows.iter().partition(|row| row.agreement == Agreement::Differs);
    let header = ["", "source", "recorded", "simulated", "result"].map(str::to_owned).to_vec();
    aligned(header, wrong.into_iter().chain(right).map(line).collect())
}

/// The value of the key `calibration` in `--format json`.
pub fn json(recordings: &Recordings, calibration: &Calibration) -> Value {
    let metrics = |metrics: &EndpointMetrics| {
        let [p50, p95, p99] = metrics.latency.map(|latency| latency.map(|seconds| seconds * 1e3));
        json!({ "rate": metrics.rate, "ok_share": metrics.ok, "p50_ms": p50, "p95_ms": p95, "p99_ms": p99 })
    };
    let rows = |rows: &[Row]| -> Value {
        let row = |row: &Row| {
            let measured = metrics(&row.measured);
            let simulated = metrics(&row.simulated);
            json!({ "name": row.place, "measured": measured, "simulated": simulated })
        };
        rows.iter().map(row).collect()
    };
    let file = |(file, format): (&crate::ImportSummary, &&str)| {
        let crate::ImportSummary { file, count, what, broken, .. } = file;
        json!({ "file": file, "format": format, "records": count, "kind": what, "malformed": broken })
    };
    let unknown =
        |entry: &crate::Unknown| json!({ "about": entry.about, "limit": entry.limit, "measure": entry.measure });
    let total = |Reconciled { what, source, unit, recorded, simulated, agreement, .. }: &Reconciled| {
        let result = agreement.label();
        json!({ "what": what, "source": source, "unit": unit, "recorded": recorded, "simulated": simulated, "result": result })
    };
    let verdict = match calibration.verdict {
        Verdict::Matches => "matches",
        Verdict::Mismatch => "mismatch",
        _ => "unvalidated",
    };
    json!({
        "verdict": verdict,
        "summary": calibration.summary,
        "held_out": calibration.is_held_out,
        "files": recordings.files.iter().zip(recordings.formats()).map(file).collect::<Value>(),
        "totals": calibration.totals.iter().map(total).collect::<Value>(),
        "entry_points": rows(&calibration.entry_points),
        "endpoints": rows(&calibration.endpoints),
        "unknowns": calibration.unknowns.iter().map(unknown).collect::<Value>(),
        "notes": calibration.notes,
    })
}
