//! Checks the schedule of a CronJob as the API server of Kubernetes 1.34 does.

const DESCRIPTORS: [&str; 7] = ["@yearly", "@annually", "@monthly", "@weekly", "@daily", "@midnight", "@hourly"];
/// The first and the last value of each field, and the names of its values.
const FIELDS: [(u32, u32, &str); 5] = [
    (0, 59, ""),
    (0, 23, ""),
    (1, 31, ""),
    (1, 12, "jan feb mar apr may jun jul aug sep oct nov dec"),
    (0, 6, "sun mon tue wed thu fri sat"),
];

/// Why a new CronJob with this `schedule` is rejected, if it is.
pub(super) fn fault(schedule: &str) -> Option<&'static str> {
    let fields = Vec::from_iter(schedule.split_whitespace());
    let is_valid = |(field, bounds): (&&str, _)| field.split(',').all(|range| is_valid_range(range, bounds));
    if DESCRIPTORS.contains(&schedule) || schedule.starts_with("@every ") {
        None
    } else if schedule.contains("TZ") {
        Some("the time zone must be in `timeZone`, and not in `schedule`")
    } else if fields.len() != FIELDS.len() {
        Some("`schedule` must have five fields")
    } else {
        (!fields.iter().zip(FIELDS).all(is_valid)).then_some("a field of `schedule` is out of range; Sunday is 0")
    }
}

/// Whether `text` is a range such as `*`, `5` or `mon-fri`, with an optional step.
fn is_valid_range(text: &str, (first, last, names): (u32, u32, &str)) -> bool {
    let (range, step) = text.split_once('/').unwrap_or((text, "1"));
    let value = |text: &str| {
        let named = names.split_whitespace().zip(first..).find(|(name, _)| name.eq_ignore_ascii_case(text));
        named.map(|(_, value)| value).or(text.parse().ok()).filter(|value| (first..=last).contains(value))
    };
    let (from, to) = range.split_once('-').unwrap_or((range, range));
    let is_ordered = value(from).zip(value(to)).is_some_and(|(from, to)| from <= to);
    (["*", "?"].contains(&from) || is_ordered) && step.parse::<u32>().is_ok_and(|step| step > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The answers are those of `kubectl create cronjob --dry-run=server`.
    #[test]
    fn schedules_get_the_answer_of_the_api_server() {
        for valid in ["@every 5m", "@midnight", "0 3 * * MON-fri", "0 3 1 jan ?", "*/90 * * * *", "5,10-20/2 * * * *"] {
            assert_eq!(fault(valid), None, "{valid}");
        }
        let invalid =
            "0 3 * * 7|0 24 * * *|@nightly|CRON_TZ=UTC 0 3 * * *|0 3 0 * *|0 22-2 * * *|0 3 L * *|*/0 * * * *";
        invalid.split('|').for_each(|schedule| assert!(fault(schedule).is_some(), "{schedule}"));
    }
}
