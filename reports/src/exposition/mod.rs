//! Writes the Prometheus text exposition format. OpenMetrics differs from it in a few details.
//!
//! Numbers follow Go's shortest `%g` format. Backslashes and line breaks are escaped, and so is `"` in labels.
//! Histogram buckets are cumulative and end with `+Inf`.
//!
//! Source: prometheus/common, `expfmt/text_create.go`.
//!
//! Not supported: summaries, exemplars and UTF-8 names.

/// A number as Prometheus writes it: `1.7560473e+06`, `2693`, `+Inf`, `NaN`.
pub fn number(value: f64) -> String {
    if value.is_nan() {
        return "NaN".to_owned();
    }
    if value.is_infinite() {
        return if value > 0.0 { "+Inf" } else { "-Inf" }.to_owned();
    }
    if value.abs() < 1e6 && f64::from(value as i32) == value {
        return (value as i32).to_string();
    }
    // Rust's `e` format gives the shortest digits that parse back to the same number, as a mantissa and an exponent.
    let scientific = format!("{value:e}");
    let (mantissa, exponent) = scientific.split_once('e').unwrap_or((&scientific, "0"));
    let exponent: i32 = exponent.parse().unwrap_or(0);
    // Use plain decimal notation for exponents from -4 to 5, and scientific notation otherwise, as Go's `%g` does.
    if (-4..6).contains(&exponent) {
        return format!("{value}");
    }
    let sign = if exponent < 0 { '-' } else { '+' };
    format!("{mantissa}e{sign}{:02}", exponent.unsigned_abs())
}

/// Escapes backslashes and line breaks for a HELP line.
pub fn help(text: &str) -> String {
    text.replace('\\', "\\\\").replace('\n', "\\n")
}

/// A label value, escaped for use between double quotes.
pub fn label(text: &str) -> String {
    help(text).replace('"', "\\\"")
}

/// Labels with their values.
pub type Labels<'a> = &'a [(&'a str, &'a str)];

/// Appends the line `name{label="value"} 42`, with the timestamp if there is one.
pub fn sample(text: &mut String, name: &str, labels: Labels<'_>, value: f64, timestamp: Option<&str>) {
    text.push_str(name);
    for (at, (key, value)) in labels.iter().enumerate() {
        text.push(if at == 0 { '{' } else { ',' });
        text.push_str(key);
        text.push_str("=\"");
        match value.bytes().any(|byte| matches!(byte, b'\\' | b'\n' | b'"')) {
            true => text.push_str(&label(value)),
            false => text.push_str(value),
        }
        text.push('"');
    }
    text.push_str(if labels.is_empty() { " " } else { "} " });
    text.push_str(&number(value));
    if let Some(timestamp) = timestamp {
        text.push(' ');
        text.push_str(timestamp);
    }
    text.push('\n');
}

/// Appends a histogram's samples: the cumulative buckets (adding `+Inf` if it is missing), the sum and the count.
pub fn histogram(
    text: &mut String,
    name: &str,
    labels: Labels<'_>,
    (buckets, count, sum): (&[(f64, u64)], u64, f64),
    timestamp: Option<&str>,
) {
    let open = buckets.last().is_none_or(|(bound, _)| bound.is_finite());
    let last = open.then_some((f64::INFINITY, count));
    for (bound, cumulative) in buckets.iter().copied().chain(last) {
        let bound = number(bound);
        let labels: Vec<(&str, &str)> = labels.iter().copied().chain([("le", bound.as_str())]).collect();
        sample(text, &format!("{name}_bucket"), &labels, cumulative as f64, timestamp);
    }
    sample(text, &format!("{name}_sum"), labels, sum, timestamp);
    sample(text, &format!("{name}_count"), labels, count as f64, timestamp);
}

/// Converts `text` to a metric name by replacing invalid characters with underscores.
pub fn name(text: &str) -> String {
    let fits = |letter: char| letter.is_ascii_alphanumeric() || letter == '_' || letter == ':';
    text.chars().map(|letter| if fits(letter) { letter } else { '_' }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_formatted_like_go() {
        let shown = [1e6, 999_999.0, 123_456.7, 1e21, 0.0001, 0.00001234, -2.5, -0.0, 5e-324, f64::MAX].map(number);
        assert_eq!(
            shown.join(" "),
            "1e+06 999999 123456.7 1e+21 0.0001 1.234e-05 -2.5 0 5e-324 1.7976931348623157e+308"
        );
    }

    #[test]
    fn labels_are_escaped_and_the_inf_bucket_appears_once() {
        let mut text = String::new();
        sample(&mut text, "m", &[("a", "x\"\\\n"), ("b", "")], 1.0, Some("12"));
        histogram(&mut text, "h", &[("a", "x")], (&[(0.1, 1), (f64::INFINITY, 3)], 3, 2.5), None);
        histogram(&mut text, "h", &[("a", "y")], (&[], 0, 0.0), None);
        insta::assert_snapshot!(text, @r#"
        m{a="x\"\\\n",b=""} 1 12
        h_bucket{a="x",le="0.1"} 1
        h_bucket{a="x",le="+Inf"} 3
        h_sum{a="x"} 2.5
        h_count{a="x"} 3
        h_bucket{a="y",le="+Inf"} 0
        h_sum{a="y"} 0
        h_count{a="y"} 0
        "#);
        assert_eq!(gameday_test_support::exposition::check(&text), Ok(()));
        assert_eq!(name("wait.p99 (ms)"), "wait_p99__ms_");
    }
}
