//! The result of `gameday advise --format json`.

use gameday_studies::study::{CheckResult, Mitigation, Outcome, Reason, Recommendation, Rejection, Standing};
use serde_json::{Map, Value, json};

use super::text::explain;

pub fn data(recommendation: &Recommendation) -> Value {
    let Recommendation { advice, baseline, outcomes, .. } = recommendation;
    let metric = &advice.results.metrics[advice.metric];
    let value = |point: usize| advice.results.points[point].estimates[advice.metric].mean;
    let fix = |(fix, result): (&Mitigation, &Outcome)| {
        let mut object = outcome(result);
        object.extend(fields(json!({
            "change": advice.results.points[fix.point].label,
            "set": fix.set,
            "value": value(fix.point),
            "difference": fix.effect.difference,
            "interval": fix.effect.interval,
            "replications": fix.effect.pairs,
            "server_hours": fix.server_hours,
            "extra_costs": result.extra_costs.iter().map(|cost| cost.id()).collect::<Vec<_>>(),
        })));
        object
    };
    let triggers = &baseline.triggers;
    let incidents = baseline.troubles.iter().enumerate().map(|(index, incident)| {
        json!({
            "harm": incident.harm().id(),
            "subject": incident.subject,
            "from_s": incident.from_s,
            "to_s": incident.to_s,
            "size": incident.size(),
            "unit": incident.harm().unit(),
            "why": incident.why,
            "trigger": triggers.iter().find(|trigger| trigger.incident == index),
        })
    });
    json!({
        "scenario": advice.results.scenario,
        "verdict": recommendation.outcome().verdict,
        "metric": metric.label(),
        "unit": metric.unit,
        "without_change": value(0),
        "is_well": advice.standing == Standing::Well,
        "cures": advice.cures.iter().zip(outcomes).map(fix).collect::<Vec<_>>(),
        "tried": advice.tried.0,
        "pairs": advice.pairs,
        "runs": advice.runs,
        "probability": advice.probability,
        "offered": advice.tried.1,
        "untested": advice.tried.1 - advice.tried.0,
        "stopped_early": recommendation.was_stopped,
        "baseline": outcome(&recommendation.without_change),
        "incidents": incidents.collect::<Vec<_>>(),
        "missed": recommendation.missed.iter().map(crate::summary::missed_object).collect::<Vec<_>>(),
        "overload": recommendation.overload,
        "rejected": recommendation.rejected.iter().map(rejection).collect::<Vec<_>>(),
    })
}

fn outcome(outcome: &Outcome) -> Map<String, Value> {
    let check = |check: &CheckResult| {
        let CheckResult { name, demand, unit, value, verdict, met_in, .. } = check;
        json!({
            "name": name, "demand": demand, "value": value, "unit": unit, "verdict": verdict,
            "met_in": met_in, "replications": outcome.replications,
        })
    };
    let harm: Map<String, Value> =
        outcome.harm.iter().map(|(harm, size)| (harm.id().to_owned(), json!(size))).collect();
    fields(json!({
        "verdict": outcome.verdict,
        "conditions": outcome.conditions,
        "run_replications": outcome.run_replications,
        "gives_up": outcome.gives_up,
        "repeats_calls": outcome.repeats_calls,
        "meets_slo": outcome.meets_slo(),
        "meets_checks": outcome.meets_checks(),
        "checks": outcome.checks.iter().map(check).collect::<Vec<_>>(),
        "harm": harm,
    }))
}

fn rejection(rejection: &Rejection) -> Value {
    let reason = |reason: &Reason| {
        let mut object = fields(json!({ "kind": reason.id(), "message": explain(reason) }));
        if let Reason::BreaksCheck(shift) | Reason::WorsensCheck(shift) | Reason::IncreasesHarm(shift) = reason {
            object.extend(fields(
                json!({ "name": shift.name, "unit": shift.unit, "before": shift.before, "after": shift.after }),
            ));
        }
        object
    };
    let Rejection { change, set, value, helps, reasons, .. } = rejection;
    let reasons: Vec<_> = reasons.iter().map(reason).collect();
    json!({ "change": change, "set": set, "value": value, "helps": helps, "reasons": reasons })
}

fn fields(object: Value) -> Map<String, Value> {
    if let Value::Object(fields) = object { fields } else { Map::new() }
}
