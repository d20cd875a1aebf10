//! Says which configuration to choose, what it gains and what it costs. If none is acceptable, names the closest.

use sim_core::metric_value::Better;
use sim_core::results::Verdict;
use sim_core::stats::Interval;
use sim_core::study::{self, StudyResults};

use super::{Ranked, Ranking};
use crate::study_text::{LEVEL, group_label, label_without, runs};
use crate::{failed_request_latency, format};

/// The most configurations that a sentence lists.
const NAMES_MAX: usize = 4;
/// The most gains that a sentence lists, and the most costs.
const CHANGES_MAX: usize = 2;
/// A side effect below this fraction is left to the table.
const MINOR: f64 = 0.1;

impl Ranking {
    /// The result of the study in a few sentences.
    pub fn headline(&self) -> String {
        match &self.ranked()[..] {
            [] => counts(&self.results),
            _ if self.has_unequal_demands => self.survey(),
            [only] if !self.is_ranked() => self.bests(only).unwrap_or_else(|| counts(&self.results)),
            _ if !self.is_ranked() => counts(&self.results),
            [only] => [vec![self.describe(only)], self.remarks(only)].concat().join(" "),
            several => self.summarise(several),
        }
    }

    fn name(&self, group: &Ranked<'_>, point: usize) -> String {
        let label = label_without(&self.results, point, if group.points.len() > 1 { &group.shared } else { &[] });
        if self.baseline == Some(point) { format!("the baseline {label}") } else { label }
    }

    fn names(&self, group: &Ranked<'_>, points: &[usize]) -> String {
        format::list(&Vec::from_iter(points.iter().map(|point| self.name(group, *point))), NAMES_MAX)
    }

    /// The name of a metric in a sentence. It has its subject only if another metric has the same name.
    fn metric_name(&self, metric: usize) -> String {
        let metric = &self.results.metrics[metric];
        let is_unique = self.results.metrics.iter().filter(|other| other.name == metric.name).count() == 1;
        format::prose_name(&if is_unique { metric.name.clone() } else { metric.label() })
    }

    /// Names the best configuration in each metric, if none of them ranks the study.
    fn bests(&self, group: &Ranked<'_>) -> Option<String> {
        // Without such a comparison, the configurations may face different loads.
        self.results
            .comparisons
            .first()
            .filter(|first| self.results.comparisons.iter().all(|other| other.baseline == first.baseline))?;

        let mut clauses = Vec::new();
        for metric in self.columns().into_iter().filter(|metric| *metric < self.measured) {
            let sign = match self.results.metrics[metric].better {
                Better::Lower => 1.0,
                Better::Higher => -1.0,
                Better::Neither => continue,
            };
            let points = group.points.iter().copied();
            let candidates = points
                .filter(|point| self.verdict(*point) != Some(Verdict::Fail) && !self.mean(*point, metric).is_nan());
            let best =
                candidates.min_by(|a, b| (sign * self.mean(*a, metric)).total_cmp(&(sign * self.mean(*b, metric))))?;
            clauses.push(format!(
                "{} in {} ({})",
                self.name(group, best),
                self.metric_name(metric),
                self.plain_value(best, metric)
            ));
        }

        let bests = format::list(&clauses, NAMES_MAX);
        (!clauses.is_empty()).then(|| format!("The best is {bests}. To rank the configurations, add a goal."))
    }

    fn describe(&self, group: &Ranked<'_>) -> String {
        let first = group.points[0];
        let name = self.name(group, first);
        let Some(winner) = group.winner else {
            return match self.verdict(first) {
                Some(Verdict::Pass) => format!("{name} passes, but no metric ranks the configurations."),
                _ if !self.has_distances() => format!("{}.", self.rejection()),
                _ => format!(
                    "{}. The closest is {}{}.",
                    self.rejection(),
                    self.closest(group),
                    self.equally_close(group)
                ),
            };
        };

        let goal = self.metric_name(winner.metric);
        let is_cheaper = group.tied > 1 && self.cost().is_some_and(|cost| self.gains(cost, first, group.points[1]));
        let excludes_a_pass = winner.excluded.iter().any(|point| self.verdict(*point) == Some(Verdict::Pass));
        let reason = if group.tied > 1 {
            let merit = if is_cheaper { "costs less than" } else { "passes more clearly than" };
            let next = self.name(group, group.points[1]);
            format!("no other is significantly better in {goal}, and it {merit} {next}")
        } else if winner.excluded.is_empty() {
            format!("it is the best in {goal}")
        } else if winner.comparisons.is_empty() {
            if self.verdicts.is_empty() && self.constraints.is_empty() || excludes_a_pass {
                "no other is acceptable"
            } else {
                "no other configuration passes"
            }
            .to_owned()
        } else {
            let count = winner.comparisons.len() + 1;
            let test = match &self.constraints[..] {
                _ if excludes_a_pass => "are acceptable".to_owned(),
                [only] => format!("meet {}", only.text),
                _ if group.points[..count].iter().all(|point| self.verdict(*point) == Some(Verdict::Pass)) => {
                    "pass".to_owned()
                }
                _ => "do not fail".to_owned(),
            };
            format!("of the {count} that {test}, it is the best in {goal}")
        };

        let equals = group.points[..group.tied].iter().take_while(|point| {
            self.doubts(**point) == self.doubts(first)
                && !self.cost().is_some_and(|cost| self.gains(cost, first, **point))
        });
        let equals = equals.count();
        let is_draw = equals > 1;
        let mut text = match self.verdict(first) {
            Some(Verdict::Fail | Verdict::Inconclusive) => format!("{name} ranks first, but is not shown to pass."),
            _ if self.near_limits(first).next().is_some() => format!("{name} ranks first, but may miss a limit."),
            _ if self.drawbacks.iter().any(|(_, points)| points.contains(&first)) => {
                format!("{name} ranks first, but has a drawback.")
            }
            _ if is_draw => {
                let all = self.names(group, &group.points[..equals]);
                format!("Choose any of {all}: there is no significant difference in {goal}.")
            }
            _ => format!("Choose {name}: {reason}."),
        };

        let baseline = self.baseline.as_ref().filter(|baseline| group.points[equals..].contains(baseline));
        let rival = baseline.or(group.points.get(equals));
        if let Some(sentence) =
            rival.and_then(|rival| self.trade_off(group, if is_draw { &name } else { "it" }, *rival))
        {
            text = format!("{text} {}.", format::capitalised(&sentence));
        }
        if self.results.points[first].replications == 1 && group.points.len() > 1 {
            text.push_str(" With one replication, the differences may be random.");
        } else if let Some(rival) = group.points[group.tied..].iter().find(|point| winner.rivals.contains(point)) {
            text = format!("{text} Its lead over {} may be chance, so add replications.", self.name(group, *rival));
        }
        text
    }

    /// What else can change the reader's choice: drawbacks, and a configuration that is surer or much cheaper.
    fn remarks(&self, group: &Ranked<'_>) -> Vec<String> {
        let first = group.points[0];
        let mut sentences = Vec::new();

        let mut passing = group.points.iter().copied().filter(|point| {
            self.doubts(*point) == (false, 0) && self.drawbacks.iter().all(|(_, points)| !points.contains(point))
        });
        if self.doubts(first) != (false, 0) {
            sentences
                .extend(passing.next().map(|point| format!("The best that passes is {}.", self.name(group, point))));
        } else if let Some(cost) = self.cost()
            && let Some(cheapest) = passing.min_by(|a, b| self.mean(*a, cost).total_cmp(&self.mean(*b, cost)))
        {
            let saving = 1.0 - self.mean(cheapest, cost) / self.mean(first, cost);
            if saving >= MINOR {
                let name = self.name(group, cheapest);
                sentences.push(format!("If passing is enough, {name} costs {:.0}% less.", 100.0 * saving));
            }
        }

        let rollbacks = self.results.metrics.iter().position(|known| known.name == sim_core::metric::ROLLED_BACK);
        if let Some(metric) = rollbacks.filter(|metric| self.varies(*metric) && self.mean(first, *metric) > 0.0) {
            sentences.push(format!(
                "With {}, the release is rolled back in {}.",
                self.name(group, first),
                self.cell(first, metric)
            ));
        }
        for (clause, points) in self.drawbacks.iter().filter(|(_, points)| !points.is_empty()) {
            sentences.push(format!("{clause} with {}.", self.names(group, points)));
        }
        sentences
    }

    /// Whether anything shows how close a configuration is to a pass.
    fn has_distances(&self) -> bool {
        !self.margins.is_empty() || !self.constraints.is_empty() || self.reliability().is_some()
    }

    fn rejection(&self) -> String {
        match self.constraints.is_empty() && !self.verdicts.is_empty() || self.results.unmet.is_empty() {
            true => "No configuration passes".to_owned(),
            false => format!("No configuration meets {}", self.results.unmet.join(" and ")),
        }
    }

    /// The first of a group without a winner: "Hpa (good request rate 99.7%)".
    fn closest(&self, group: &Ranked<'_>) -> String {
        let point = group.points[0];
        let name = self.name(group, point);
        match self.worst_miss(point).map(|(metric, _)| metric).or(self.reliability()) {
            Some(metric) => {
                let slo = self.slo.as_ref().filter(|(name, _)| *name == self.results.metrics[metric].name);
                let slo = slo.map(|(_, target)| format!(", SLO {}%", format::trimmed(*target, 6))).unwrap_or_default();
                format!("{name} ({} {}{slo})", self.metric_name(metric), self.plain_value(point, metric))
            }
            None => name,
        }
    }

    /// A clause that names the configurations that are not clearly behind the closest one. Empty if there are none.
    fn equally_close(&self, group: &Ranked<'_>) -> String {
        let first = group.points[0];
        let Some(metric) = self.worst_miss(first).map(|(metric, _)| metric).or(self.reliability()) else {
            return String::new();
        };

        let is_tied = |point: &usize| !self.gains(metric, first, *point) && !self.gains(metric, *point, first);
        let tied = Vec::from_iter(group.points[1..].iter().copied().take_while(is_tied));
        if tied.is_empty() { String::new() } else { format!(", but not clearly ahead of {}", self.names(group, &tied)) }
    }

    /// Whether `point` is better than `other` in `metric`, by more than chance and by enough to matter.
    fn gains(&self, metric: usize, point: usize, other: usize) -> bool {
        let [ours, theirs] = [point, other].map(|point| &self.results.points[point].estimates[metric]);
        let is_better = match self.results.metrics[metric].better {
            Better::Lower => ours.mean < theirs.mean,
            Better::Higher => ours.mean > theirs.mean,
            Better::Neither => false,
        };

        let differences = ours.samples.iter().zip(&theirs.samples).map(|(ours, theirs)| ours - theirs);
        let interval = Interval::of(&Vec::from_iter(differences.filter(|difference| difference.is_finite())), LEVEL);
        let decides_verdict = Some(metric) == self.reliability() && self.verdict(point) != self.verdict(other);
        is_better
            && self.differs(metric, &[point, other])
            && (decides_verdict || interval.is_none_or(|interval| interval.low * interval.high > 0.0))
    }

    /// What the first of `group` gains and costs against `rival`, as a clause. `None` if nothing clearly differs.
    fn trade_off(&self, group: &Ranked<'_>, name: &str, rival: usize) -> Option<String> {
        let first = group.points[0];
        let mut gains = Vec::new();
        let mut costs = Vec::new();
        let mut units = Vec::new();
        // Only the main measure of cost is mentioned.
        let is_shown =
            |metric: &usize| self.results.metrics[*metric].unit != "replicas" || Some(*metric) == self.cost();
        for metric in self.columns().into_iter().filter(is_shown) {
            let is_gain = self.gains(metric, first, rival);
            let is_unmeasured = [first, rival]
                .iter()
                .any(|point| failed_request_latency::is_in_estimate(&self.results, *point, metric));
            let is_minor = group.winner.is_none_or(|winner| winner.metric != metric)
                && Some(metric) != self.cost()
                && (self.mean(first, metric) - self.mean(rival, metric)).abs()
                    < MINOR * self.size(metric, self.mean(rival, metric));
            // A second percentage, latency or cost would say the same as the first.
            let unit = self.results.metrics[metric].unit.as_str();
            let unit = (is_gain, if ["h", "replicas"].contains(&unit) { "$" } else { unit });
            if is_unmeasured || is_minor || units.contains(&unit) || !(is_gain || self.gains(metric, rival, first)) {
                continue;
            }

            let [from, to] = [rival, first].map(|point| self.plain_value(point, metric));
            let list = if is_gain { &mut gains } else { &mut costs };
            if from != to && list.len() < CHANGES_MAX {
                let verb = if self.mean(first, metric) > self.mean(rival, metric) { "raises" } else { "lowers" };
                list.push(format!("{verb} the {} from {from} to {to}", self.metric_name(metric)));
                units.push(unit);
            }
        }

        let parts =
            Vec::from_iter([gains, costs].iter().filter(|list| !list.is_empty()).map(|list| list.join(" and ")));
        let other = self.name(group, rival);
        (!parts.is_empty()).then(|| format!("against {other}, {name} {}", parts.join(", but ")))
    }

    /// Says what to choose if each load or fault has its own group.
    fn summarise(&self, groups: &[Ranked<'_>]) -> String {
        let place = |group: &Ranked<'_>| group_label(&self.results, &group.shared);
        let solved = Vec::from_iter(groups.iter().filter(|group| group.winner.is_some()));
        let unsolved = groups.iter().filter(|group| group.winner.is_none());
        let unsolved = Vec::from_iter(unsolved.filter(|group| self.verdict(group.points[0]) != Some(Verdict::Pass)));

        let mut sentences = Vec::new();
        if !unsolved.is_empty() {
            let places = format::list(&Vec::from_iter(unsolved.iter().map(|group| place(group))), NAMES_MAX);
            let closest = unsolved.iter().map(|group| format!("{} at {}", self.closest(group), place(group)));
            sentences.push(format!("{} at {places}.", self.rejection()));
            if self.has_distances() {
                sentences.push(format!("The closest is {}.", format::list(&Vec::from_iter(closest), NAMES_MAX)));
            }
        }
        let Some((last, winner)) = solved.last().and_then(|group| Some((*group, group.winner?))) else {
            return sentences.join(" ");
        };

        let goal = self.metric_name(winner.metric);
        let places = format::list(&Vec::from_iter(solved.iter().map(|group| place(group))), NAMES_MAX);
        let mut always = last.points[..last.tied].to_vec();
        always.retain(|point| solved.iter().all(|group| self.leads(group, *point)));
        let names = self.names(last, &always);
        let choice = match always[..] {
            [] => {
                let choices =
                    solved.iter().map(|group| format!("{} at {}", self.name(group, group.points[0]), place(group)));
                format!("The best in {goal} is {}.", format::list(&Vec::from_iter(choices), NAMES_MAX))
            }
            [_] => format!("Choose {names}: no other is significantly better in {goal} at {places}."),
            _ => format!("Choose any of {names}: they are tied for the best {goal} at {places}."),
        };
        sentences.push(choice);

        let is_chosen = always.is_empty() || always.contains(&last.points[0]);
        let rival = last.points.get(last.tied).filter(|_| is_chosen);
        if let Some(clause) = rival.and_then(|rival| self.trade_off(last, &self.name(last, last.points[0]), *rival)) {
            sentences.push(format!("At {}, {clause}.", place(last)));
        }
        for (clause, points) in self.drawbacks.iter().filter(|(_, points)| !points.is_empty()) {
            let names = Vec::from_iter(points.iter().map(|point| self.label(*point)));
            sentences.push(format!("{clause} with {}.", format::list(&names, NAMES_MAX)));
        }
        sentences.join(" ")
    }

    /// Whether the counterpart of the configuration `like` is tied for the best in `group`, and passes if it is judged.
    fn leads(&self, group: &Ranked<'_>, like: usize) -> bool {
        group.points[..group.tied].iter().any(|point| {
            let pairs = self.results.points[*point].levels.iter().zip(&self.results.points[like].levels);
            pairs.zip(&group.shared).all(|((level, other), shared)| shared.is_some() || level == other)
                && matches!(self.verdict(*point), None | Some(Verdict::Pass))
        })
    }

    /// Says where the system passes and fails, if the configurations are not alternatives.
    fn survey(&self) -> String {
        let mut text = "The configurations differ in their load, faults or checks, so none is recommended.".to_owned();
        for (verdict, verb) in
            [(Verdict::Fail, "fails"), (Verdict::Inconclusive, "is undecided"), (Verdict::Pass, "passes")]
        {
            let points = (0..self.verdicts.len()).filter(|point| self.verdict(*point) == Some(verdict));
            let names = Vec::from_iter(points.map(|point| self.label(point)));
            if !names.is_empty() {
                text = format!("{text} The system {verb} with {}.", format::list(&names, NAMES_MAX));
            }
        }
        text
    }
}

/// The result of a study without a winner: "6 comparisons: 2 better, 1 worse, 3 inconclusive."
fn counts(results: &StudyResults) -> String {
    let all = [
        study::Verdict::Better,
        study::Verdict::Worse,
        study::Verdict::Different,
        study::Verdict::NoDifference,
        study::Verdict::Inconclusive,
    ];
    let count =
        |verdict: study::Verdict| results.comparisons.iter().filter(|comparison| comparison.verdict == verdict).count();
    let label = |verdict: study::Verdict| match verdict {
        study::Verdict::NoDifference => "with no difference",
        other => other.as_str(),
    };
    let counts = all.into_iter().map(|verdict| (count(verdict), label(verdict))).filter(|(n, _)| *n > 0);
    let counts: Vec<String> = counts.map(|(n, words)| format!("{n} {words}")).collect();
    let configurations = format::plural(results.points.len() as f64, "configuration");
    match results.comparisons.len() {
        0 if !results.frontier.is_empty() => {
            let names: Vec<String> = results.frontier_metrics.iter().map(|at| results.metrics[*at].label()).collect();
            format!(
                "The Pareto frontier of {} has {} of {configurations}.",
                names.join(" and "),
                results.frontier.len()
            )
        }
        0 => format!("{} of {configurations}.", format::plural(runs(results) as f64, "replication")),
        n => format!("{}: {}.", format::plural(n as f64, "comparison"), counts.join(", ")),
    }
}
