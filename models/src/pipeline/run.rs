//! One run of a pipeline: decides which jobs start and which are skipped.
//!
//! Source: the GitHub Actions documentation. A job's condition is evaluated once all jobs in its `needs` have finished,
//! whatever their result. A run fails if any job without `continue_on_error` fails.

use gameday_algorithms::support::labelled::labelled;
use sim_core::SettingsError;
use sim_core::order::Order;

use super::condition::EvalContext;
use super::{Condition, Job};

labelled! {
    /// How a job or a run ended.
    pub enum Conclusion {
        /// The job or run succeeded.
        Success = "success",
        /// The job or run failed.
        Failure = "failure",
        /// The job or run was cancelled or timed out.
        Cancelled = "cancelled",
        /// The job was skipped because its condition was false.
        Skipped = "skipped",
    }
}

/// The dependency graph of a pipeline's jobs.
#[derive(Clone, Debug)]
pub struct Graph(Vec<Node>);

#[derive(Clone, Debug)]
struct Node {
    name: String,
    condition: Option<Condition>,
    continue_on_error: bool,
    needs: Vec<usize>,
    /// The job's direct and indirect dependencies.
    ancestors: Vec<usize>,
}

impl Graph {
    /// Builds the dependency graph of these jobs.
    ///
    /// # Errors
    ///
    /// Fails if a job needs an unknown job, if the dependencies form a cycle, or if a condition is invalid.
    pub fn try_new<'a>(jobs: impl IntoIterator<Item = (&'a String, &'a Job)> + Clone) -> Result<Graph, SettingsError> {
        let names: Vec<&String> = jobs.clone().into_iter().map(|(name, _)| name).collect();
        let mut nodes = Vec::new();
        for (name, job) in jobs {
            let number = |need: &String| {
                let found = names.iter().position(|other| *other == need);
                found.ok_or_else(|| SettingsError::at(&format!("{name}.needs"), format_args!("unknown job {need:?}")))
            };
            let needs = job.needs.iter().map(number).collect::<Result<Vec<usize>, SettingsError>>()?;
            let parsed = job.r#if.as_deref().map(Condition::parse).transpose();
            let condition =
                parsed.map_err(|error| SettingsError::at(&format!("{name}.if"), format_args!("{error}")))?;
            if let Some(undeclared) = condition.as_ref().and_then(|condition| condition.undeclared_job(&job.needs)) {
                return Err(SettingsError::at(
                    &format!("{name}.if"),
                    format_args!("job {undeclared:?} must be listed in `needs`"),
                ));
            }
            let name = name.clone();
            let continue_on_error = job.continue_on_error;
            nodes.push(Node { name, condition, continue_on_error, needs, ancestors: Vec::new() });
        }
        // Compute the ancestors in topological order: a job is visited after all the jobs that it needs.
        let mut known = vec![false; nodes.len()];
        while let Some(next) =
            (0..nodes.len()).find(|job| !known[*job] && nodes[*job].needs.iter().all(|need| known[*need]))
        {
            let needs = nodes[next].needs.clone();
            let mut ancestors: Vec<usize> = needs.iter().flat_map(|need| nodes[*need].ancestors.clone()).collect();
            ancestors.extend(needs);
            ancestors.order_by(Ord::cmp);
            ancestors.dedup();
            (nodes[next].ancestors, known[next]) = (ancestors, true);
        }
        match known.iter().position(|known| !known) {
            Some(job) => Err(SettingsError::at(
                &format!("{}.needs", nodes[job].name),
                format_args!("job dependencies must not form a cycle"),
            )),
            None => Ok(Graph(nodes)),
        }
    }

    /// Calls [`Graph::try_new`] and returns its error as text.
    #[inline]
    pub fn new<'a>(jobs: impl IntoIterator<Item = (&'a String, &'a Job)> + Clone) -> Result<Graph, String> {
        Graph::try_new(jobs).map_err(String::from)
    }

    /// Creates a run in which no job has started.
    pub fn begin(&self) -> Run {
        Run { results: vec![None; self.0.len()], begun: vec![false; self.0.len()], cancelled: false }
    }
}

/// The progress of the jobs in one run.
#[derive(Clone, Debug)]
pub struct Run {
    results: Vec<Option<Conclusion>>,
    begun: Vec<bool>,
    cancelled: bool,
}

impl Run {
    /// Returns the jobs that start now. Jobs whose condition is false are skipped, which can in turn start or skip
    /// others.
    pub fn next(&mut self, graph: &Graph) -> Vec<usize> {
        let mut next = Vec::new();
        loop {
            let is_due =
                |job: &usize| !self.begun[*job] && graph.0[*job].needs.iter().all(|need| self.results[*need].is_some());
            let Some(job) = (0..graph.0.len()).find(is_due) else { return next };
            self.begun[job] = true;
            match self.holds(graph, job) {
                true => next.push(job),
                false => self.results[job] = Some(Conclusion::Skipped),
            }
        }
    }

    /// Evaluates a job's condition in the current state of the run.
    fn holds(&self, graph: &Graph, job: usize) -> bool {
        let Node { condition, needs, ancestors, .. } = &graph.0[job];
        let ended = |job: &usize| self.results[*job].expect("a job's dependencies have finished");
        let ancestors: Vec<Conclusion> = ancestors.iter().map(ended).collect();
        let needs: Vec<(&str, Conclusion)> =
            needs.iter().map(|need| (graph.0[*need].name.as_str(), ended(need))).collect();
        let facts = EvalContext { ancestors: &ancestors, needs: &needs, cancelled: self.cancelled };
        match condition {
            Some(condition) => condition.holds(&facts),
            None => !self.cancelled && ancestors.iter().all(|ancestor| *ancestor == Conclusion::Success),
        }
    }

    /// Records the result of a job.
    pub fn end(&mut self, graph: &Graph, job: usize, outcome: Conclusion) {
        let forgiven = graph.0[job].continue_on_error && outcome == Conclusion::Failure;
        self.results[job] = Some(if forgiven { Conclusion::Success } else { outcome });
    }

    /// Cancels the run, and returns the jobs that must stop. A job whose condition is still true keeps running.
    pub fn cancel(&mut self, graph: &Graph) -> Vec<usize> {
        self.cancelled = true;
        let under_way = |job: &usize| self.begun[*job] && self.results[*job].is_none();
        (0..graph.0.len()).filter(|job| under_way(job) && !self.holds(graph, *job)).collect()
    }

    /// How a job ended, if it has.
    pub fn result(&self, job: usize) -> Option<Conclusion> {
        self.results[job]
    }

    /// Returns the result of the run, once all its jobs have ended.
    pub fn conclusion(&self) -> Option<Conclusion> {
        let results = self.results.iter().copied().collect::<Option<Vec<Conclusion>>>()?;
        let has = |conclusion| results.contains(&conclusion);
        Some(match (has(Conclusion::Failure), self.cancelled || has(Conclusion::Cancelled)) {
            (true, _) => Conclusion::Failure,
            (false, true) => Conclusion::Cancelled,
            (false, false) => Conclusion::Success,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn graph(jobs: &[(&str, &[&str], Option<&str>)]) -> Result<Graph, String> {
        let job = |(name, needs, condition): &(&str, &[&str], Option<&str>)| {
            let needs = needs.iter().map(|need| (*need).to_owned()).collect();
            (name.to_string(), Job { needs, r#if: condition.map(str::to_owned), ..Job::default() })
        };
        let jobs: Vec<(String, Job)> = jobs.iter().map(job).collect();
        Graph::new(jobs.iter().map(|(name, job)| (name, job)))
    }

    #[test]
    fn cancelled_run_continues_only_jobs_whose_condition_allows_it() {
        let graph = graph(&[
            ("test", &[], None),
            ("clean", &[], Some("always()")),
            ("deploy", &["test"], None),
            ("tell", &["test"], Some("cancelled()")),
        ])
        .unwrap();
        let mut run = graph.begin();
        assert_eq!(run.next(&graph), [0, 1]);
        assert_eq!(run.cancel(&graph), [0]);
        run.end(&graph, 0, Conclusion::Cancelled);
        assert_eq!((run.next(&graph), run.result(2)), (vec![3], Some(Conclusion::Skipped)));
        run.end(&graph, 3, Conclusion::Success);
        assert_eq!(run.conclusion(), None);
        run.end(&graph, 1, Conclusion::Success);
        assert_eq!(run.conclusion(), Some(Conclusion::Cancelled));
    }

    #[test]
    fn job_names_in_conditions_are_case_insensitive() {
        let graph =
            graph(&[("build", &[], None), ("deploy", &["build"], Some("needs.Build.result == 'success'"))]).unwrap();
        let mut run = graph.begin();
        assert_eq!(run.next(&graph), [0]);
        run.end(&graph, 0, Conclusion::Success);
        assert_eq!(run.next(&graph), [1]);
    }

    #[test]
    fn invalid_job_dependencies_are_rejected() {
        let error_for = |jobs| graph(jobs).unwrap_err();
        assert_eq!(error_for(&[("a", &["b"], None)]), "a.needs: unknown job \"b\"");
        assert_eq!(
            error_for(&[("a", &["b"], None), ("b", &["a"], None)]),
            "a.needs: job dependencies must not form a cycle"
        );
        assert_eq!(
            error_for(&[("a", &[], None), ("b", &[], Some("needs.a.result == ''"))]),
            "b.if: job \"a\" must be listed in `needs`"
        );
    }
}
