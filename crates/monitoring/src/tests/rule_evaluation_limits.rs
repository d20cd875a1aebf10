//! Tests the resource limits on rule evaluation. A rule that exceeds a limit fails with a message that names the limit,
//! and is not evaluated again.

use sim_core::SimDuration;

use super::{at, rule, watch};
use crate::alert_template::Template;
use crate::promql::{Query, Settings};
use crate::rules::{Evaluability, Rules};
use crate::watch::Excess;

/// Evaluates `rules` for 10 minutes on the single series `up{job="shop"}`, and returns why the last rule is not fully
/// evaluable.
fn reason(rules: &[String]) -> String {
    let mut watch = watch(rules);
    let up = watch.store.series("up", &[("job", "shop")]);
    for seconds in (0..600).step_by(15) {
        watch.store.append(up, at(seconds), 1.0);
        watch.evaluate(at(seconds));
    }
    let status = watch.statuses().pop().unwrap();
    assert_ne!(status.evaluability, Evaluability::Full);
    assert!(status.is_excessive, "the alerts of a stopped rule must not satisfy a lower limit");
    status.reasons.join("; ")
}

#[test]
fn label_value_length_is_limited() {
    let joined = (0..40).fold("up".to_owned(), |of, _| format!(r#"label_join({of}, "job", "", "job", "job")"#));
    let replaced =
        (0..40).fold("up".to_owned(), |of, _| format!(r#"label_replace({of}, "job", "$1$1", "job", "(.*)")"#));
    let message = "a label value exceeded the limit of 65,536 bytes";
    for expression in [joined, replaced] {
        assert_eq!(reason(&[rule("alert", "A", &expression)]), format!("evaluation failed: {message}"));
    }
    let recorded = rule("record", "grows", r#"label_join(grows or up, "job", "", "job", "job")"#);
    let reason = reason(&[recorded, rule("alert", "A", "grows == 0")]);
    assert_eq!(reason, format!("recording rule grows failed: {message}"));
}

#[test]
fn evaluation_fails_if_it_exceeds_the_sample_limit() {
    let mut watch = watch(&[]);
    let counters: Vec<_> = (0..1_000).map(|bound| bound.to_string()).collect();
    let group = watch.store.group("t", &[], &counters.iter().map(String::as_str).collect::<Vec<_>>());
    watch.store.append_group(&group, at(0), &[1.0; 1_000]);
    // Every subquery step counts all 1,000 series towards the limit, even if they have no sample at that time.
    let query = Query::parse("count_over_time(t[1d:1s])").unwrap();
    let error = query.evaluate(&mut watch.store, &Settings::default(), at(90_000)).unwrap_err();
    assert_eq!(error, "the rule exceeded the limit of 50,000,000 samples per evaluation");
}

#[test]
fn subquery_steps_count_towards_the_limit_multiplied_if_nested_and_summed_otherwise() {
    let excess = |expression: &str, hours: u64| match &watch(&[rule("alert", "A", expression)])
        .excesses(SimDuration::from_secs(3_600 * hours))[..]
    {
        [] => String::new(),
        [Excess::Rules(0, problems)] => problems[0].message.clone(),
        other => panic!("{other:?}"),
    };
    let per_evaluation = "A: its subqueries exceed the limit of 100,000 steps per evaluation";
    assert_eq!(excess("max_over_time(max_over_time(up[1000s:1s])[100m:])", 1), "");
    assert!(excess("max_over_time(max_over_time(up[1000s:1s])[101m:])", 1).starts_with(per_evaluation));
    assert!(excess("max_over_time(up[1d:1s]) > min_over_time(up[1d:1s])", 1).starts_with(per_evaluation));
    let deep = (0..20).fold("up".to_owned(), |of, _| format!("max_over_time({of}[290y:1ms])"));
    assert!(excess(&deep, 1).starts_with(per_evaluation));
    assert!(Query::parse(&deep).unwrap_err().message.contains("100,000 steps"));
    assert!(excess("max_over_time(up[1d:1s])", 5).starts_with("A: 1,200 evaluations of 86,400 subquery steps exceed"));
}

#[test]
fn oversized_durations_and_regular_expressions_are_rejected() {
    let problem = |rule: &str| {
        let file = format!("groups: [{{ name: test, rules: [{{ alert: A, {rule} }}] }}]");
        Rules::parse(&file, Settings::default()).unwrap_err()[0].message.clone()
    };
    assert_eq!(problem("expr: up, for: 1000y"), "duration \"1000y\" must be at most 292y");
    assert!(problem(r#"expr: 'up{job=~"(a{1000}){1000}"}'"#).ends_with("size limit of 1 MiB"));
    assert!(problem(&format!(r#"expr: 'up{{job=~"{}"}}'"#, "(a)".repeat(101))).ends_with("at most 100 capture groups"));
}

#[test]
fn template_with_oversized_output_is_not_expanded() {
    let long = "x".repeat(60_000);
    let text = format!(r#"{{{{ reReplaceAll "" "{long}" "{long}" }}}}"#);
    assert_eq!(Template::parse(&text).unwrap().expand(&Default::default(), 0.0), text);
}
