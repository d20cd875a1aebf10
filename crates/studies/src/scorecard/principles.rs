//! Grades each resilience principle from the fault-injection runs, with an explanation and a suggested fix.

use std::collections::BTreeSet;

use gameday_loader::layout::Caller;
use gameday_loader::text::key;
use sim_core::results::{Mark, Results, Score};
use sim_core::{SimDuration, metric};

use super::advice;
use super::call_counter::{TrialPhase, TrialStats};
use super::goodput::share;
use super::trial::{OVERLOAD_FACTOR, TrialFault, Trials, pods};

/// An impact on less than this percentage of requests is negligible.
const FEW: f64 = 1.0;
/// The scorecard treats this percentage of requests as "most requests".
const MOST: f64 = 50.0;
/// Response time limits in seconds: users keep their flow of thought up to the first, and give up after the second
/// (Nielsen, Usability Engineering, 1993).
const WAIT_LIMITS: [f64; 2] = [1.0, 10.0];
/// Goodput counts as fully maintained at this fraction of the expected value, because some requests are always slow
/// under high load.
const ALL_SERVED: f64 = 0.95;
/// Two upper limits on the load amplification factor: the retry budget principle is fully met up to the first, and
/// partly met up to the second. A factor of 1.25 allows for a 20% retry budget, and 2 allows for one retry per request.
const AMPLIFIED: [f64; 2] = [1.25, 2.0];
/// Retries count as having no backoff if the mean gap between two attempts is below this many seconds.
const NO_WAIT: f64 = 0.01;
/// Retry delays count as having no jitter if their coefficient of variation is below this value.
const JITTER_MIN: f64 = 0.1;

/// The advice for harm in a drain or a rollout, which has several usual causes.
const AUDIT: &str = "`gameday audit`, which runs the same drill and tests its remedies";

/// The result for one principle.
struct PrincipleResult {
    mark: Mark,
    finding: String,
    advice: String,
}

type Judge = fn(&Trials<'_>, &Results) -> PrincipleResult;

const PRINCIPLES: [(&str, Judge); 15] = [
    ("no single point of failure", single_point),
    ("fail fast", fail_fast),
    ("graceful degradation", degradation),
    ("circuit breaker", breaker),
    ("bulkhead", bulkhead),
    ("backoff", backoff),
    ("timeouts everywhere", timeouts),
    ("health checks", health_checks),
    ("idempotency", idempotency),
    ("retry budget", retry_budget),
    ("fallback", fallback),
    ("chaos", chaos),
    ("rate limiting", rate_limiting),
    ("observability", observability),
    ("auto-recovery", recovery),
];

/// Scores every principle.
pub(super) fn scores(trials: &Trials<'_>, run: &Results) -> Vec<Score> {
    let baseline_calls = |site: usize| trials.baseline.calls_at(site, TrialPhase::Late);
    let is_broken =
        trials.client_sites().map(baseline_calls).any(|calls| 100.0 * share(calls.good, calls.begun) < MOST);
    let score = |(principle, judge): (&str, Judge)| {
        let PrincipleResult { mark, mut finding, advice } = match judge(trials, run) {
            // Give no credit if the baseline is already broken. A fault then has little left to harm, so a small effect
            // does not show resilience.
            PrincipleResult { mark: Mark::Kept | Mark::InPart, .. } if is_broken => PrincipleResult::new(
                Mark::Unmeasured,
                "most requests of a workload are failed or late even without a fault",
                "",
            ),
            result => result,
        };
        // Capitalising the first byte is safe: every finding starts with an English word, never with a name from the
        // scenario.
        finding[..1].make_ascii_uppercase();
        let advice = if matches!(mark, Mark::Not | Mark::InPart) { advice } else { String::new() };
        Score { principle: principle.to_owned(), mark, finding, advice }
    };
    PRINCIPLES.into_iter().map(score).collect()
}

impl PrincipleResult {
    fn new(mark: Mark, finding: impl Into<String>, advice: impl Into<String>) -> PrincipleResult {
        PrincipleResult { mark, finding: finding.into(), advice: advice.into() }
    }

    /// The result for a principle that does not apply to the system.
    fn not_applicable(why: &str) -> PrincipleResult {
        PrincipleResult::new(Mark::Void, why, "")
    }
}

/// Grades a value for which lower is better.
fn below(value: f64, [kept, in_part]: [f64; 2]) -> Mark {
    match value {
        value if value <= kept => Mark::Kept,
        value if value <= in_part => Mark::InPart,
        _ => Mark::Not,
    }
}

/// Grades a principle by the number of cases in which it was met (`kept`), out of the number checked (`all`).
fn of_places(kept: usize, all: usize) -> Mark {
    match kept {
        kept if kept == all => Mark::Kept,
        0 => Mark::Not,
        _ => Mark::InPart,
    }
}

/// Formats a percentage, such as "12%" or "0.4%", without ever rounding to 0% or 100%.
fn percent(share: f64) -> String {
    match share {
        0.0 | 100.0 | 10.0..99.0 => format!("{share:.0}%"),
        share if share < 0.1 => "under 0.1%".to_owned(),
        share if share > 99.9 => "over 99.9%".to_owned(),
        share => format!("{share:.1}%"),
    }
}

/// Formats a count with its noun: "one call", "12 calls".
fn plural(count: u64, what: &str) -> String {
    if count == 1 { format!("one {what}") } else { format!("{count} {what}s") }
}

/// Whether the fault leaves the service that `site` calls running, and so can affect the caller only through that
/// service's dependencies. The distinction matters because no client can tolerate losing the service that it calls.
fn is_dependency(trials: &Trials<'_>, fault: &TrialFault, site: usize) -> bool {
    !matches!(fault, TrialFault::Down(service) | TrialFault::Paused(service) if *service == trials.called(site))
}

fn single_point(trials: &Trials<'_>, _: &Results) -> PrincipleResult {
    let is_single = |fault: &TrialFault, site| match fault {
        TrialFault::Down(_) => is_dependency(trials, fault, site),
        TrialFault::Paused(service) => pods(trials.scenario, *service) == 1,
        TrialFault::OnePaused(_) | TrialFault::Zone | TrialFault::Component(_) => true,
        TrialFault::Overload | TrialFault::Baseline | TrialFault::Drain(_) | TrialFault::Rollout(_) => false,
    };
    let Some(worst) = trials.worst(TrialPhase::Late, is_single) else {
        return PrincipleResult::not_applicable("too few requests to measure");
    };
    let drain = trials.worst_in_fault(|fault| matches!(fault, TrialFault::Drain(_)));
    let worst = drain.filter(|drain| drain.share > worst.share).unwrap_or(worst);
    if worst.share < FEW {
        let most = percent(worst.share);
        return PrincipleResult::new(Mark::Kept, format!("the worst single failure reduces goodput by {most}"), "");
    }
    let what = worst.fault.describe(trials.scenario);
    let client = trials.client_label(worst.site);
    let advice = match *worst.fault {
        TrialFault::Paused(service) => advice::set(&format!("services.{}.replicas=2", key(trials.name(service)))),
        TrialFault::Down(service) => format!("a Fallback on calls to {}", trials.name(service)),
        TrialFault::OnePaused(service) => advice::health(trials.scenario, service),
        TrialFault::Drain(_) => AUDIT.to_owned(),
        _ => "more replicas in other zones".to_owned(),
    };
    PrincipleResult::new(
        below(worst.share, [FEW, MOST]),
        format!("{what}, goodput of {client} falls by {}", percent(worst.share)),
        advice,
    )
}

fn fail_fast(trials: &Trials<'_>, _: &Results) -> PrincipleResult {
    let mut worst: Option<(f64, &TrialFault, usize)> = None;
    for (_, fault, stats) in trials.select(paused_service) {
        for site in trials.client_sites().filter(|site| trials.harm(stats, *site, TrialPhase::Late) >= FEW) {
            let mean = mean_wait(stats, site);
            if worst.is_none_or(|(longest, ..)| mean > longest) {
                worst = Some((mean, fault, site));
            }
        }
    }
    let Some((mean, fault, site)) = worst else {
        return PrincipleResult::not_applicable("no paused service caused failed or slow requests");
    };
    let finding = format!(
        "{}, failed or slow requests from {} take {mean:.1} s on average",
        fault.describe(trials.scenario),
        trials.client_label(site)
    );
    let service = fault.service().expect("a service is frozen");
    let caller = callers(trials, service).into_iter().next().unwrap_or(trials.sites[site].0);
    PrincipleResult::new(below(mean, WAIT_LIMITS), finding, advice::timeout(trials.scenario, caller, service))
}

/// The mean latency in seconds of failed and slow requests during the fault.
fn mean_wait(stats: &TrialStats, site: usize) -> f64 {
    let mut waited = 0.0;
    let mut bad = 0;
    for calls in [TrialPhase::Early, TrialPhase::Late].map(|phase| stats.calls_at(site, phase)) {
        // Count 60 s for each request still in flight at the end of the run, because it has waited at least that long.
        waited += calls.waited.as_secs_f64() + 60.0 * calls.begun.saturating_sub(calls.ended) as f64;
        bad += calls.begun.saturating_sub(calls.good);
    }
    waited / bad.max(1) as f64
}

fn degradation(trials: &Trials<'_>, _: &Results) -> PrincipleResult {
    let mut worst: Option<(f64, usize, &TrialFault)> = None;
    for (service, fault, stats) in trials.select(down_service) {
        let sites: Vec<usize> = trials.client_sites().filter(|site| is_dependency(trials, fault, *site)).collect();
        let (answered, begun) = sites
            .iter()
            .map(|site| stats.calls_at(*site, TrialPhase::Late))
            .fold((0, 0), |sum, calls| (sum.0 + calls.succeeded, sum.1 + calls.begun));
        let needed = sites.iter().any(|site| trials.needed(*site).contains(&service));
        let share = share(answered, begun);
        if needed && begun > 0 && worst.is_none_or(|(least, ..)| share < least) {
            worst = Some((share, service, fault));
        }
    }
    let Some((share, service, fault)) = worst else {
        return PrincipleResult::not_applicable("no service depends on another");
    };
    let finding =
        format!("{}, {} of requests to other services still succeed", fault.describe(trials.scenario), percent(share));
    let advice =
        format!("removing non-essential calls to {}, or a Fallback with or_default: true", trials.name(service));
    PrincipleResult::new(below(100.0 - share, [FEW, MOST]), finding, advice)
}

fn down_service(fault: &TrialFault) -> Option<usize> {
    if let TrialFault::Down(service) = fault { Some(*service) } else { None }
}

fn paused_service(fault: &TrialFault) -> Option<usize> {
    if let TrialFault::Paused(service) = fault { Some(*service) } else { None }
}

/// Services that call `service`, each once.
fn callers(trials: &Trials<'_>, service: usize) -> BTreeSet<Caller> {
    let calls = trials.sites.iter().enumerate().filter(|(site, _)| trials.called(*site) == service);
    calls.map(|(_, (caller, _))| *caller).filter(|caller| matches!(caller, Caller::Service(_))).collect()
}

/// Describes a caller and callee, as in "shop to payment".
fn pair(trials: &Trials<'_>, caller: Caller, service: usize) -> String {
    let from = match caller {
        Caller::Service(id) => trials.name(usize::from(id.0)),
        Caller::Workload(id) => trials.scenario.workloads.get_index(usize::from(id.0)).map_or("", |(name, _)| name),
        Caller::Probes | Caller::Component(_) => "",
    };
    format!("{from} to {}", trials.name(service))
}

fn breaker(trials: &Trials<'_>, _: &Results) -> PrincipleResult {
    let mut pairs: Vec<(f64, Caller, usize)> = Vec::new();
    for (service, _, stats) in trials.select(down_service) {
        for caller in callers(trials, service) {
            let sites = (0..trials.sites.len())
                .filter(|site| trials.sites[*site].0 == caller && trials.called(*site) == service);
            let (short_circuited, ended) = sites
                .map(|site| stats.calls_at(site, TrialPhase::Late))
                .fold((0, 0), |sum, calls| (sum.0 + calls.short_circuited, sum.1 + calls.ended));
            if ended > 0 {
                pairs.push((share(short_circuited, ended), caller, service));
            }
        }
    }
    let Some(&(least, caller, service)) = pairs.iter().min_by(|a, b| a.0.total_cmp(&b.0)) else {
        return PrincipleResult::not_applicable("no service calls another");
    };
    let kept = pairs.iter().filter(|(share, ..)| *share >= MOST).count();
    let finding = format!(
        "with {} down, {} of calls from {} are short-circuited",
        trials.name(service),
        percent(least),
        pair(trials, caller, service)
    );
    let advice = advice::outermost(trials.scenario, caller, service, "CircuitBreaker()");
    PrincipleResult::new(of_places(kept, pairs.len()), finding, advice)
}

fn bulkhead(trials: &Trials<'_>, _: &Results) -> PrincipleResult {
    let is_bystander =
        |fault: &TrialFault, site| paused_service(fault).is_some_and(|service| !trials.needed(site).contains(&service));
    let Some(worst) = trials.worst(TrialPhase::Late, is_bystander) else {
        return PrincipleResult::not_applicable("every workload depends on every tested service");
    };
    let finding = format!(
        "{}, goodput of {}, which does not depend on it, falls by {}",
        worst.fault.describe(trials.scenario),
        trials.client_label(worst.site),
        percent(worst.share)
    );
    let service = worst.fault.service().expect("a service is frozen");
    let caller = callers(trials, service).into_iter().next();
    let advice = caller.map(|caller| advice::outermost(trials.scenario, caller, service, "Bulkhead(at_once: 10)"));
    PrincipleResult::new(below(worst.share, [FEW, MOST]), finding, advice.unwrap_or_default())
}

fn backoff(trials: &Trials<'_>, _: &Results) -> PrincipleResult {
    let mut worst: Option<(Mark, String, usize)> = None;
    for (service, _, stats) in trials.select(down_service).filter(|(.., stats)| stats.gaps.len() > 1) {
        let all = stats.gaps.len() as f64;
        let mean = stats.gaps.iter().sum::<f64>() / all;
        let scatter = (stats.gaps.iter().map(|gap| (gap - mean) * (gap - mean)).sum::<f64>() / all).sqrt() / mean;
        let (mark, how) = match (mean < NO_WAIT, scatter < JITTER_MIN) {
            (true, _) => (Mark::Not, "without backoff"),
            (_, true) => (Mark::InPart, "without jitter"),
            _ => (Mark::Kept, "with jitter"),
        };
        let finding =
            format!("calls rejected by {} are retried after {:.0} ms, {how}", trials.name(service), 1e3 * mean);
        if worst.as_ref().is_none_or(|(before, ..)| mark as u8 > *before as u8) {
            worst = Some((mark, finding, service));
        }
    }
    let Some((mark, finding, service)) = worst else {
        return PrincipleResult::not_applicable("no rejected request was retried");
    };
    let setting = if mark == Mark::Not { "first=100ms" } else { "jitter=Full" };
    PrincipleResult::new(mark, finding, advice::retries(trials.scenario, service, setting))
}

fn timeouts(trials: &Trials<'_>, _: &Results) -> PrincipleResult {
    let mut all = BTreeSet::new();
    let mut hung = BTreeSet::new();
    for (service, _, stats) in trials.select(paused_service) {
        for site in (0..trials.sites.len()).filter(|site| trials.called(*site) == service) {
            let caller = trials.sites[site].0;
            let calls = stats.calls_at(site, TrialPhase::Early);
            let baseline = trials.baseline.calls_at(site, TrialPhase::Early);
            if calls.begun == 0 || !matches!(caller, Caller::Service(_) | Caller::Workload(_)) {
                continue;
            }
            all.insert((caller, service));
            if calls.hung > baseline.hung || calls.begun - calls.ended > baseline.begun - baseline.ended {
                hung.insert((caller, service));
            }
        }
    }
    let Some(&(caller, service)) = hung.first() else {
        return match all.len() {
            0 => PrincipleResult::not_applicable("no call reached a paused service"),
            _ => PrincipleResult::new(Mark::Kept, "no call to a paused service waits longer than 30 s", ""),
        };
    };
    let more = if hung.len() > 1 {
        format!(" (and {} more of {} call paths)", hung.len() - 1, all.len())
    } else {
        String::new()
    };
    let finding =
        format!("calls from {} hang for over 30 s when the callee is paused{more}", pair(trials, caller, service));
    PrincipleResult::new(
        of_places(all.len() - hung.len(), all.len()),
        finding,
        advice::timeout(trials.scenario, caller, service),
    )
}

/// Health checks must keep requests away from pods that hang, and from those that start or stop in a rollout.
fn health_checks(trials: &Trials<'_>, _: &Results) -> PrincipleResult {
    let hung = hung_pod(trials);
    let rollout = trials.worst_in_fault(|fault| matches!(fault, TrialFault::Rollout(_)));
    match rollout.filter(|worst| worst.share >= FEW && hung.mark != Mark::Not) {
        Some(worst) => {
            let (what, client) = (worst.fault.describe(trials.scenario), trials.client_label(worst.site));
            let finding = format!("{what}, goodput of {client} falls by {}", percent(worst.share));
            PrincipleResult::new(below(worst.share, [FEW, MOST]), finding, AUDIT)
        }
        None => hung,
    }
}

fn hung_pod(trials: &Trials<'_>) -> PrincipleResult {
    let is_one = |fault: &TrialFault, _| matches!(fault, TrialFault::OnePaused(_));
    let Some(late) = trials.worst(TrialPhase::Late, is_one) else {
        return PrincipleResult::not_applicable("no tested service has more than one replica");
    };
    let early = trials.worst(TrialPhase::Early, |fault, site| fault == late.fault && site == late.site);
    let early = early.map_or(0.0, |early| early.share);
    let finding = format!(
        "{}, goodput of {} is down by {} in the first 20 s and by {} afterwards",
        late.fault.describe(trials.scenario),
        trials.client_label(late.site),
        percent(early),
        percent(late.share)
    );
    let service = late.fault.service().expect("a pod of a service is frozen");
    let mark = below(late.share, [FEW / 10.0, early / 2.0]);
    PrincipleResult::new(mark, finding, advice::health(trials.scenario, service))
}

fn idempotency(trials: &Trials<'_>, _: &Results) -> PrincipleResult {
    let sum = |of: &dyn Fn(&TrialStats) -> u64| trials.others.iter().map(|(_, stats)| of(stats)).sum::<u64>();
    let again = sum(&|stats| stats.done_again);
    let avoided = sum(&|stats| stats.avoided);
    let non_idempotent = trials.scenario.components.iter().find(|(_, component)| {
        component.readings().iter().any(|reading| reading.name == metric::DONE_AGAIN) && !component.levers().is_empty()
    });
    if again > 0 {
        let advice = non_idempotent.map(|(name, _)| advice::set(&format!("components.{}.once=true", key(name))));
        return PrincipleResult::new(
            Mark::Not,
            format!("repeated calls duplicated {}", plural(again, "operation")),
            advice.unwrap_or_default(),
        );
    }
    if avoided > 0 {
        return PrincipleResult::new(
            Mark::Kept,
            format!("deduplication caught {}, and none was applied twice", plural(avoided, "repeated operation")),
            "",
        );
    }
    let repeated = trials.select(paused_service).max_by_key(|(.., stats)| stats.taken_again);
    match repeated.filter(|(.., stats)| stats.taken_again > 0) {
        Some((service, _, stats)) => {
            let name = trials.name(service);
            let finding = format!(
                "after a timeout, {name} processed {} again without deduplication",
                plural(stats.taken_again, "call")
            );
            PrincipleResult::new(
                Mark::Not,
                finding,
                format!("a Ledger() around the steps of {name} that must not run twice"),
            )
        }
        None => PrincipleResult::not_applicable("no call was processed again after a timeout"),
    }
}

fn retry_budget(trials: &Trials<'_>, _: &Results) -> PrincipleResult {
    let client_requests = |stats: &TrialStats| {
        trials.client_sites().map(|site| stats.calls_at(site, TrialPhase::Late).begun).sum::<u64>()
    };
    let each = |stats: &TrialStats, service: usize| {
        stats.sent[service][TrialPhase::Late as usize] as f64 / client_requests(stats).max(1) as f64
    };
    let retried = trials.select(down_service).filter(|(.., stats)| !stats.gaps.is_empty());
    let amplified =
        retried.map(|(service, _, stats)| (each(stats, service) / each(&trials.baseline, service), service));
    let Some((times, service)) = amplified.max_by(|a, b| a.0.total_cmp(&b.0)) else {
        return PrincipleResult::not_applicable("no rejected request was retried");
    };
    let finding = format!("with {} down, retries amplify its load {times:.1}x", trials.name(service));
    PrincipleResult::new(
        below(times, AMPLIFIED),
        finding,
        advice::retries(trials.scenario, service, "budget=Share(\"20%\")"),
    )
}

fn fallback(trials: &Trials<'_>, _: &Results) -> PrincipleResult {
    let mut covered = 0;
    let mut uncovered = Vec::new();
    for (service, fault, stats) in trials.select(down_service) {
        let dependent = trials.client_sites().filter(|site| is_dependency(trials, fault, *site));
        let mut degraded = 0.0_f64;
        let mut failed = 0.0_f64;
        for site in dependent {
            let [now, baseline] = [stats, &trials.baseline].map(|stats| *stats.calls_at(site, TrialPhase::Late));
            degraded = degraded.max(share(now.degraded, now.begun) - share(baseline.degraded, baseline.begun));
            failed = failed.max(share(baseline.succeeded, baseline.begun) - share(now.succeeded, now.begun));
        }
        match (failed >= FEW, degraded >= FEW) {
            (true, _) => uncovered.push(service),
            (false, true) => covered += 1,
            (false, false) => {}
        }
    }
    let all = covered + uncovered.len();
    let Some(&service) = uncovered.first() else {
        return match all {
            0 => PrincipleResult::not_applicable("no service outage affected requests to other services"),
            _ => PrincipleResult::new(Mark::Kept, format!("fallbacks cover {all} of {all} required dependencies"), ""),
        };
    };
    let finding = format!("fallbacks cover {covered} of {all} required dependencies");
    PrincipleResult::new(of_places(covered, all), finding, format!("a Fallback on calls to {}", trials.name(service)))
}

fn chaos(trials: &Trials<'_>, run: &Results) -> PrincipleResult {
    let injections = run.logs.faults.len();
    let is_judged = !run.checks.is_empty() || !trials.scenario.steady_state.is_empty();
    let (name, _) = trials.scenario.workloads.get_index(0).expect("the scenario has a workload");
    let objective = format!("expect=[(slo: \"{name}\", good: \"99%\", within: \"1s\")]");
    let service = trials.name(0);
    let fault =
        format!("faults=[(what: Crash, target: (service: \"{service}\", count: 1), when: Every(interval: \"1min\"))]");
    let injected = plural(injections as u64, "fault");
    match (injections, is_judged) {
        (0, _) => PrincipleResult::new(Mark::Not, "the scenario injected no faults", advice::set(&fault)),
        (_, false) => {
            let finding = format!("the scenario injected {injected} but has no checks");
            PrincipleResult::new(Mark::InPart, finding, advice::set(&objective))
        }
        _ => PrincipleResult::new(Mark::Kept, format!("the scenario injected {injected} and checked the outcome"), ""),
    }
}

fn rate_limiting(trials: &Trials<'_>, _: &Results) -> PrincipleResult {
    let good =
        |stats: &TrialStats| trials.client_sites().map(|site| stats.calls_at(site, TrialPhase::Late).good).sum::<u64>();
    let flood = trials.select(|fault| (*fault == TrialFault::Overload).then_some(())).next();
    let Some((_, fault, stats)) = flood else {
        return PrincipleResult::new(
            Mark::Unmeasured,
            format!("the trial at {OVERLOAD_FACTOR}x load exceeded the simulator's size limit"),
            "",
        );
    };
    // The overload trial adds copies of each workload, but only the original's goodput is counted here. Each copy has
    // the same goodput, so multiply by the overload factor.
    let served = OVERLOAD_FACTOR as f64 * good(stats) as f64 / good(&trials.baseline).max(1) as f64;
    if served >= ALL_SERVED * OVERLOAD_FACTOR as f64 {
        return PrincipleResult::not_applicable(&format!(
            "{}, the system is not overloaded",
            fault.describe(trials.scenario)
        ));
    }
    let finding = format!("{}, goodput is {served:.1}x of baseline", fault.describe(trials.scenario));
    let service = trials.client_sites().next().map_or(0, |site| trials.called(site));
    let advice = advice::set(&format!("services.{}.shedding=CoDel()", key(trials.name(service))));
    let mark = match served {
        served if served >= ALL_SERVED => Mark::Kept,
        served if served >= MOST / 100.0 => Mark::InPart,
        _ => Mark::Not,
    };
    PrincipleResult::new(mark, finding, advice)
}

fn observability(trials: &Trials<'_>, _: &Results) -> PrincipleResult {
    if trials.baseline.detected_after.is_some() {
        return PrincipleResult::new(Mark::Unmeasured, "probes or steady-state checks fail even without faults", "");
    }
    let is_harmful = |stats: &TrialStats| {
        let harmed =
            |site| [TrialPhase::Early, TrialPhase::Late].iter().any(|phase| trials.harm(stats, site, *phase) >= FEW);
        trials.client_sites().any(harmed)
    };
    let broken = trials.select(|fault| fault.is_failure().then_some(())).filter(|(.., stats)| is_harmful(stats));
    let noticed: Vec<Option<SimDuration>> = broken.map(|(.., stats)| stats.detected_after).collect();
    let all = noticed.len();
    let detected = noticed.iter().flatten().count();
    if all == 0 {
        return PrincipleResult::not_applicable("no injected fault affected requests");
    }
    let latest = noticed
        .iter()
        .flatten()
        .max()
        .map_or(String::new(), |latest| format!(", the slowest after {:.0} s", latest.as_secs_f64()));
    let finding = format!("probes and steady-state checks detected {detected} of {all} incidents{latest}");
    let (name, _) = trials.scenario.workloads.get_index(0).expect("the scenario has a workload");
    let check = format!("steady_state={{{name:?}: (workload: {name:?}, good: \"99%\", within: \"1s\")}}");
    PrincipleResult::new(of_places(detected, all), finding, advice::set(&check))
}

fn recovery(trials: &Trials<'_>, _: &Results) -> PrincipleResult {
    let Some(worst) = trials.worst(TrialPhase::Settled, |fault, _| fault.is_failure()) else {
        return PrincipleResult::not_applicable("too few requests to measure");
    };
    let all = trials.select(|fault| fault.is_failure().then_some(())).count();
    if worst.share < FEW {
        return PrincipleResult::new(
            Mark::Kept,
            format!("goodput is back at baseline 30 s after each of {all} faults ends"),
            "",
        );
    }
    let what = worst.fault.describe(trials.scenario);
    let client = trials.client_label(worst.site);
    let finding = format!(
        "after 1 min {what} and 30 s of recovery, goodput of {client} is still down by {}",
        percent(worst.share)
    );
    let service = trials.name(trials.called(worst.site));
    PrincipleResult::new(
        below(worst.share, [FEW, MOST]),
        finding,
        advice::set(&format!("services.{}.shedding=CoDel()", key(service))),
    )
}
