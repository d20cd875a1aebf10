//! Parses durations and sizes in the formats of Kubernetes, Docker, nginx and Prometheus.

/// The longest duration in a scenario: 10 years, so that sums of durations still fit the simulator's clock.
pub(crate) const SECONDS_MAX: f64 = 315_360_000.0;

/// Parses a duration such as "90", "1m30s", "500ms", "2h" or "1d" into seconds. A bare number is in seconds.
pub(crate) fn seconds(text: &str) -> Option<f64> {
    let mut rest = text.trim();
    if let Ok(seconds) = rest.parse::<f64>() {
        return (seconds.is_finite() && seconds >= 0.0).then_some(seconds);
    }
    let mut sum = 0.0;
    while !rest.is_empty() {
        let digits = rest.find(|c: char| !c.is_ascii_digit() && c != '.')?;
        let number: f64 = rest[..digits].parse().ok()?;
        let unit = &rest[digits..];
        let unit = &unit[..unit.find(|c: char| c.is_ascii_digit()).unwrap_or(unit.len())];
        sum += number
            * match unit.trim_end() {
                "ns" => 1e-9,
                "us" | "µs" => 1e-6,
                "ms" => 1e-3,
                "s" => 1.0,
                "m" => 60.0,
                "h" => 3_600.0,
                "d" => 86_400.0,
                "w" => 604_800.0,
                "y" => 31_536_000.0,
                _ => return None,
            };
        rest = &rest[digits + unit.len()..];
    }
    Some(sum)
}

/// Parses a Kubernetes quantity, such as "100m", "2", "128Mi" or "1e3".
pub(crate) fn quantity(text: &str) -> Option<f64> {
    let text = text.trim();
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let factor = match &text[digits.len()..] {
        "" => 1.0,
        "n" => 1e-9,
        "u" => 1e-6,
        "m" => 1e-3,
        "k" => 1e3,
        "M" => 1e6,
        "G" => 1e9,
        "T" => 1e12,
        "P" => 1e15,
        "Ki" => 1024.0,
        "Mi" => 1_048_576.0,
        "Gi" => 1_073_741_824.0,
        "Ti" => 1_099_511_627_776.0,
        "Pi" => 1_125_899_906_842_624.0,
        _ => return None,
    };
    digits.parse::<f64>().ok().map(|number| number * factor).filter(|value| value.is_finite() && *value >= 0.0)
}

/// Parses a Docker size into bytes. Units are case-insensitive powers of 1024, with an optional `b` or `ib`.
pub(crate) fn docker_bytes(text: &str) -> Option<f64> {
    let text = text.trim().to_ascii_lowercase();
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let factor = match text[digits.len()..].trim_end_matches('b').trim_end_matches('i') {
        "" => 1.0,
        "k" => 1_024.0,
        "m" => 1_048_576.0,
        "g" => 1_073_741_824.0,
        "t" => 1_099_511_627_776.0,
        _ => return None,
    };
    digits.trim_end().parse::<f64>().ok().map(|number| number * factor)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_quantities_and_docker_sizes_are_parsed() {
        let times = ["90", "1m30s", "500ms", "1.5h", "1d", "10 s", "soon", "5x", "-1"].map(seconds);
        assert_eq!(times, [Some(90.0), Some(90.0), Some(0.5), Some(5_400.0), Some(86_400.0), None, None, None, None]);
        let quantities = ["100m", "2", "0.5", "128Mi", "1G", "1e3", "12Q"].map(quantity);
        let expected = [Some(0.1), Some(2.0), Some(0.5), Some(134_217_728.0), Some(1e9), Some(1e3), None];
        assert_eq!(quantities, expected);
        let bytes = ["300M", "1gb", "64", "50kb", "2GiB", "x"].map(docker_bytes);
        let gib = 1_073_741_824.0;
        let expected = [Some(314_572_800.0), Some(gib), Some(64.0), Some(51_200.0), Some(2.0 * gib), None];
        assert_eq!(bytes, expected);
    }
}
