//! Validates that each `expect` entry names an existing metric and has limits in that metric's unit.

use std::cell::OnceCell;

use gameday_loader::inputs::Inputs;
use gameday_loader::layout::Layout;
use gameday_loader::schema::{During, Expect, Scenario};
use gameday_loader::text::{Code, Problem};

use super::{Catalogue, NameError, catalogue};

/// The problems with the metrics and limits in `expect`. The rest of the scenario must be valid.
pub fn expectations(scenario: &Scenario, inputs: &Inputs) -> Vec<Problem> {
    let layout = Layout::of(scenario);
    // Cache one list of valid metrics for whole-run checks and one for time-window checks. All time windows offer the
    // same metrics.
    let of_run = OnceCell::new();
    let of_window = OnceCell::new();
    let known = |during: During| {
        (if during == During::Whole { &of_run } else { &of_window }).get_or_init(|| catalogue(&layout, inputs, during))
    };
    let problem = |(index, expect): (usize, &Expect)| {
        validate_metric_check(&known, expect, &format!("expect[{index}]"), expect.metric.as_ref()?)
    };
    scenario.expect.iter().enumerate().filter_map(problem).collect()
}

fn validate_metric_check<'a>(
    known: &dyn Fn(During) -> &'a Catalogue,
    expect: &Expect,
    path: &str,
    metric: &str,
) -> Option<Problem> {
    let unit = match known(expect.during).find(metric) {
        Ok(found) => &found.unit,
        Err(NameError { message, suggestion }) => {
            let path = format!("{path}.metric");
            if expect.during != During::Whole && known(During::Whole).find(metric).is_ok() {
                let message = format!("{metric} is only measured over the whole run");
                let help = "remove `during`; windows only have request, latency, load and harm metrics, and `replicas`";
                return Some(Problem::new(Code::InvalidValue, path, message).help(help));
            }
            return Some(Problem::new(Code::UnknownReference, path, message).suggest(suggestion));
        }
    };
    let mut bounds = Vec::new();
    for (name, limit) in [("above", &expect.above), ("below", &expect.below)] {
        match limit.as_ref().map(|limit| limit.in_unit(unit)) {
            Some(Err(message)) => return Some(Problem::new(Code::Unit, format!("{path}.{name}"), message)),
            Some(Ok(bound)) => bounds.push(bound),
            None => {}
        }
    }
    let nothing_fits = matches!(bounds[..], [above, below] if above >= below);
    nothing_fits.then(|| {
        let message = "`below` must be greater than `above`";
        Problem::new(Code::InvalidValue, format!("{path}.below"), message)
    })
}
