//! Renders the report of `gameday availability`.

use maud::{Markup, html};

use super::page::Page;
use super::parts;
use super::table::{Column, table};
use crate::availability::{Availability, Cause, FaultRate, downtime, frequency, share};
use crate::{format, plot};

/// Renders an estimate as HTML. `command` is the shell command that reproduces it. All text is escaped.
pub fn availability(result: &Availability, command: &str) -> String {
    let answer = result.answer();
    let subjects = result.subjects();
    let mut page = Page::new("availability", &result.scenario, &answer);
    page.lead =
        plot::on_page(subjects.first().and_then(|subject| plot::availability::chart(result, subject)).as_slice());
    page.section("findings", "Findings", parts::list(&result.findings()));

    for (index, subject) in subjects.iter().enumerate() {
        let cells = |text: &dyn Fn(&Cause) -> String| Vec::from_iter(subject.causes.iter().map(text));
        let columns = [
            Column::names("cause", cells(&Cause::description)),
            Column::numbers("share", cells(&|cause| share(cause.share))),
            Column::numbers("downtime", cells(&|cause| downtime(cause.downtime_min))),
            Column::numbers("availability without it", cells(&Cause::remaining)),
            Column::text("occurs", cells(&|cause| cause.frequency(result))),
            Column::text("replay", cells(&|cause| cause.replay.as_deref().unwrap_or(format::MISSING).to_owned())),
        ];
        let content = html! {
            (parts::facts(&subject.facts(result)))
            @if !subject.causes.is_empty() { (table(&format!("Causes of the downtime of {}", subject.title), &columns)) }
        };
        page.section(&format!("subject-{index}"), &subject.title, content);
    }

    page.section("cost", "Cost and losses", parts::facts(&result.totals()));
    page.section("rates", "Assumed rates", rates(result));
    page.section("not-covered", "Not covered", parts::list(&result.not_covered));
    page.section("again", "Reproduce", html! { (parts::note(&result.method())) (parts::command(command)) });
    page.render()
}

fn rates(result: &Availability) -> Markup {
    let cells = |text: &dyn Fn(&FaultRate) -> String| result.rates.iter().map(text).collect::<Vec<_>>();
    let lasts =
        |rate: &FaultRate| if rate.lasts_s > 0.0 { downtime(rate.lasts_s / 60.0) } else { format::MISSING.to_owned() };
    let columns = [
        Column::names("fault", cells(&|rate| rate.fault.clone())),
        Column::text("occurs", cells(&|rate| frequency(rate.per_year))),
        Column::numbers("lasts", cells(&lasts)),
        Column::numbers("weight", cells(&|rate| share(rate.weight))),
    ];

    let note =
        "The weight is the part of the downtime in which a fault takes part. If its rate doubles, that part doubles.";
    html! { (table("The rates on which the estimate rests", &columns)) (parts::note(note)) }
}
