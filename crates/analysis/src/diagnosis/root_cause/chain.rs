//! Builds a causal chain. It follows what requests waited for, and then looks for the deeper cause of the last wait.
//!
//! Each kind of cause, such as an overload, has its own module. A module adds causes to the chain and may call another
//! module, often for an earlier period. No cause appears twice, so a feedback loop ends the chain.

use gameday_loader::layout::Caller;
use models::requests::attribution::{DegradationCause, Kind, Part};
use models::requests::workload::WorkloadId;
use sim_core::cause_kind::CauseKind;
use sim_core::root_cause::{Cause, Evidence, Why};

use super::{Analysis, CERTAIN, LIKELY, Link, MENTIONED, evidence, is_overload, name, ranked};

/// The analysis traces at most this many of an incident's immediate causes to their roots.
const FOLLOWED: usize = 12;
/// The search for deeper causes stops after this many attempts to extend one chain.
const QUESTIONS: u32 = 40;

/// A causal chain under construction, from the symptom towards the root.
pub(super) struct Chain {
    causes: Vec<(Cause, Part)>,
    /// The affected workload, if the incident affects only one.
    workload: Option<WorkloadId>,
    /// For each service, whether the affected requests depend on it.
    pub(super) reached: Vec<bool>,
    questions: u32,
}

impl Chain {
    fn has(&self, cause: &Cause) -> bool {
        self.causes.iter().any(|(known, _)| known.kind == cause.kind && known.at == cause.at)
    }

    /// Adds a cause at `part`. Returns false if the chain already has it.
    pub(super) fn push(&mut self, cause: Cause, part: Part) -> bool {
        let is_new = !self.has(&cause);
        tracing::debug!(rule = cause.kind.label(), is_new, evidence = ?cause.evidence, "chain step: {}", cause.claim);
        self.causes.extend(is_new.then_some((cause, part)));
        is_new
    }

    /// Adds an intermediate cause, and keeps it only if `explain` finds a deeper one.
    pub(super) fn push_if(&mut self, cause: Cause, part: Part, explain: &dyn Fn(&mut Chain) -> bool) -> bool {
        let length = self.causes.len();
        let is_explained = self.push(cause, part) && explain(self);
        if !is_explained {
            tracing::debug!("chain step withdrawn: no deeper cause");
            self.causes.truncate(length);
        }
        is_explained
    }

    /// The cause that is at the root so far.
    pub(super) fn root(&mut self) -> &mut Cause {
        &mut self.causes.last_mut().expect("a chain starts with its symptom").0
    }

    /// The service or component of the chain's current root cause.
    pub(super) fn part(&self) -> Part {
        self.causes.last().expect("a chain starts with its symptom").1
    }

    /// Replaces the chain's current root cause with `cause`.
    pub(super) fn replace_root(&mut self, cause: Cause, part: Part) {
        self.causes.pop();
        self.push(cause, part);
    }

    /// Counts an attempt to extend the chain. Returns false once the limit on attempts is exceeded.
    pub(super) fn may_ask(&mut self) -> bool {
        self.questions += 1;
        self.questions <= QUESTIONS
    }
}

impl<'a> Analysis<'a> {
    /// Traces each immediate cause in `met` to its root cause, and returns the chain whose root explains the most
    /// requests.
    pub(super) fn explain_links(
        &self,
        met: Vec<Link>,
        workload: Option<WorkloadId>,
        reached: &[bool],
    ) -> (Why, Option<Part>) {
        let build = |first: &Link| {
            tracing::debug!(kind = first.cause.kind.label(), share = first.share, "following a symptom");
            let mut chain = Chain { causes: Vec::new(), workload, reached: reached.to_vec(), questions: 0 };
            self.extend(&mut chain, first.clone());
            chain
        };
        let chains: Vec<Chain> = met.iter().take(FOLLOWED).map(build).collect();
        let root = |at: usize| chains[at].causes.last().map(|(root, _)| (&root.kind, &root.at));
        let first_alike = |at: usize| (0..at).find(|other| root(*other) == root(at)).unwrap_or(at);
        let roots = ranked((0..chains.len()).map(|at| (first_alike(at), met[at].share)));
        for &(at, share) in &roots {
            tracing::debug!(root = ?root(at), share, likely_from = LIKELY, certain_from = CERTAIN, "candidate root");
        }
        let Some(&(at, share)) = roots.first().filter(|(_, share)| *share >= LIKELY) else { return Default::default() };
        let mut causes: Vec<Cause> = chains[at].causes.iter().map(|(cause, _)| cause.clone()).collect();
        evidence::deduplicate(&mut causes);
        // The first cause is the symptom. Mark it as certain if the chain explains enough requests, unless the analysis
        // has replaced it with an uncertain cause.
        causes[0].is_certain = share >= CERTAIN && (causes[0].is_certain || !met[at].is_certain);
        let besides = roots.get(1).filter(|(_, share)| *share >= MENTIONED);
        let besides = besides.and_then(|(at, share)| Some((chains[*at].causes.last()?.0.claim.clone(), *share)));
        let waits = self.follow(met[at].clone());
        let metastable = self.since_saturation(&waits).metastable(&waits[waits.len() - 1].cause);
        (Why { chain: causes, until_s: None, share, besides, metastable }, Some(chains[at].part()))
    }

    /// Extends `chain` with `first` and its deeper causes. Returns false if they end at a cause that the chain already
    /// has.
    pub(super) fn extend(&self, chain: &mut Chain, first: Link) -> bool {
        let links = self.follow(first);
        let analysis = self.since_saturation(&links);
        let causes: Vec<Cause> = links.iter().map(|link| analysis.cause(link, chain.workload)).collect();
        if !chain.may_ask() || causes.last().is_some_and(|root| chain.has(root)) {
            return false;
        }
        for (cause, link) in causes.into_iter().zip(&links) {
            for cause in analysis.connection_symptom(&link.cause).into_iter().chain([cause]) {
                chain.push(cause, link.cause.at);
            }
        }
        analysis.ask(chain, &links[links.len() - 1].cause);
        true
    }

    /// Extends `chain` with the most frequent cause in `links` that leads to a new root cause.
    pub(super) fn extend_by_any(&self, chain: &mut Chain, links: Vec<Link>) -> bool {
        links.into_iter().take_while(|link| link.share >= LIKELY).any(|link| self.extend(chain, link))
    }

    /// Extends the chain with a cause inferred from the state of a service or component, not from sampled requests.
    pub(super) fn extend_at(&self, chain: &mut Chain, kind: Kind, at: Part) -> bool {
        let version = if let (Kind::SlowServer, Part::Service(id)) = (kind, at) { self.new_version(id) } else { None };
        let cause = DegradationCause { kind, at, site: None, version };
        self.extend(chain, Link { cause, share: 1.0, is_certain: true })
    }

    /// Returns a copy of this analysis whose baseline ends when the first service in `links` became saturated, which is
    /// usually before clients notice.
    fn since_saturation(&self, links: &[Link]) -> Analysis<'a> {
        let saturated = links.iter().filter_map(|link| match link.cause.at {
            Part::Service(id) => Some(self.overloaded(id)?.start),
            Part::Component(_) => None,
        });
        Analysis { onset: saturated.fold(self.onset, usize::min), ..self.clone() }
    }

    /// Extends `chain` with the deeper cause of `last`, the final thing that requests waited for or failed on.
    fn ask(&self, chain: &mut Chain, last: &DegradationCause) {
        match (last.kind, last.at) {
            // A connection mechanism already explains this, so do not look for a fault in the replicas or the network.
            (Kind::Refused | Kind::Reset | Kind::Network, _) if self.connection_cause(last).is_some() => {}
            (Kind::Network, _) => self.locate_network_fault(chain, last),
            (kind, Part::Component(id)) => self.explain_component(chain, id, kind),
            (kind, Part::Service(id))
                if (is_overload(kind) || kind == Kind::NoBackend) && self.explain_cold_start(chain, id) => {}
            (Kind::Contention, Part::Service(id)) if self.explain_proxy(chain, id) => {}
            (kind, Part::Service(id))
                if (is_overload(kind) || kind == Kind::SlowServer) && self.explain_warm_up(chain, id) => {}
            (kind, Part::Service(id)) if is_overload(kind) && self.explain_neighbour(chain, id) => {}
            (kind, Part::Service(id)) if is_overload(kind) => self.explain_overload(chain, id),
            (Kind::NoBackend | Kind::Refused | Kind::Reset, Part::Service(id)) => _ = self.explain_missing(chain, id),
            (Kind::LostNode | Kind::Paused, Part::Service(id)) => self.explain_silent_primary(chain, id),
            (Kind::NoConnection, Part::Service(id)) if self.explain_multiplied_pools(chain, id) => {}
            (Kind::Throttled | Kind::NoConnection, Part::Service(id)) => {
                let sites = last.site.filter(|_| last.kind == Kind::Throttled);
                let sites = sites.map_or_else(|| self.sites_to(id), |site| vec![site]);
                _ = self.earliest_first(&self.during).iter().any(|part| part.explain_callers(chain, &sites));
            }
            (Kind::SlowServer | Kind::LongWork | Kind::Expired | Kind::Distance, Part::Service(id)) => {
                self.explain_slowness(chain, id, last);
            }
            (Kind::OpenBreaker, _) => {
                // A circuit breaker only reacts to failures, so follow those. If none dominates, mark the root cause as
                // uncertain.
                let failures = self.failures(last.site.as_slice(), &|_| true);
                if !self.extend_by_any(chain, failures) {
                    chain.root().is_certain = false;
                }
            }
            _ => {}
        }
    }

    /// Blames a network problem on the calling service instead of the callee, if the caller's incoming calls are
    /// affected too. All affected routes then pass through the caller.
    fn locate_network_fault(&self, chain: &mut Chain, last: &DegradationCause) {
        let caller = match (last.at, last.site.map(|site| self.layout.sites[usize::from(site.0)].caller)) {
            // The previous link of the chain names the service that uses this component.
            (Part::Component(_), _) => match chain.causes.iter().rev().nth(1) {
                Some((_, Part::Service(user))) => *user,
                _ => return,
            },
            (_, Some(Caller::Service(caller))) => caller,
            _ => return,
        };
        let at = Part::Service(caller);
        let mut causes = self.steps().iter().flat_map(|step| &step.holders).filter_map(|(holder, _)| holder.kept_by);
        let is_to_component = matches!(last.at, Part::Component(_));
        // If the callee is a component, also blame the caller when its calls to other services have network delays. An
        // outage of the component would not cause those.
        let is_other_call = |cause: &DegradationCause| {
            let from = cause.site.map(|site| self.layout.sites[usize::from(site.0)].caller);
            is_to_component && from == Some(Caller::Service(caller)) && matches!(cause.at, Part::Service(_))
        };
        if causes.any(|cause| cause.kind == Kind::Network && (cause.at == at || is_other_call(&cause))) {
            let user = name(self.layout, at);
            let other = name(self.layout, last.at);
            let mut root = Cause { at: user.to_owned(), ..chain.root().clone() };
            if is_to_component {
                root.claim = format!("the network between {user} and {other} delays or drops messages");
            }
            chain.replace_root(root, at);
        }
    }

    /// Creates a cause at the part `at`, marked as certain.
    pub(super) fn finding(&self, kind: CauseKind, at: Part, claim: String, evidence: Vec<Evidence>) -> Cause {
        let kind = kind.to_owned();
        let at = name(self.layout, at).to_owned();
        Cause { kind, at, claim, from_s: None, is_certain: true, evidence }
    }
}
