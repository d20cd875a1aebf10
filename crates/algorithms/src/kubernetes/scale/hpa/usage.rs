//! The ratio of current usage to the target.
//!
//! As in metrics/utilization.go, percentages and averages are truncated to whole numbers before the division by the
//! target: 65.9% counts as 65%.

use super::measure::Failure;

/// The current usage, compared with its target.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Usage {
    /// The usage divided by the target.
    pub ratio: f64,
    /// The usage as a percentage of the resource requests, for utilisation metrics.
    pub utilization: Option<i32>,
    /// The mean usage per pod.
    pub average: i64,
}

/// Computes the utilisation from each pod's usage and request. Samples of unknown pods have no request, and are
/// ignored.
pub fn utilization(pods: &[(i64, Option<i64>)], target: i32) -> Result<Usage, Failure> {
    let known = pods.iter().filter_map(|&(used, request)| Some((i128::from(used), i128::from(request?))));
    let (used, requested, count) =
        known.fold((0, 0, 0), |(used, requested, count), (u, r)| (used + u, requested + r, count + 1));
    if requested == 0 {
        return Err(Failure::Unmatched);
    }
    let percent = (used * 100 / requested).clamp(i128::from(i32::MIN), i128::from(i32::MAX)) as i32;
    let ratio = f64::from(percent) / f64::from(target);
    Ok(Usage { ratio, utilization: Some(percent), average: narrow(used / count) })
}

/// Compares the mean of the pods' values with a target. Panics if `pods` is empty.
pub fn average(pods: &[(i64, Option<i64>)], target: i64) -> Usage {
    assert!(!pods.is_empty(), "the mean needs at least one pod");
    let used: i128 = pods.iter().map(|&(used, _)| i128::from(used)).sum();
    let average = narrow(used / pods.len() as i128);
    Usage { ratio: average as f64 / target as f64, utilization: None, average }
}

fn narrow(wide: i128) -> i64 {
    wide.clamp(i128::from(i64::MIN), i128::from(i64::MAX)) as i64
}
