//! Determines whether cache misses explain a service's load.

use gameday_engine::measure::component_metrics::ReadingMeter;
use models::component::ComponentId;
use models::metric_spec;
use models::requests::attribution::{Mechanism, Part};
use models::requests::plan::SiteId;
use models::service::ServiceId;
use sim_core::cause_kind::CauseKind;
use sim_core::root_cause::{Cause, Evidence};

use super::baseline::{CHANGED, DROP_POINTS_MIN, change};
use super::chain::Chain;
use super::{Analysis, CERTAIN, MENTIONED, name, ranked};

/// A cache with a hit ratio below this percentage is blamed for the load behind it, even if the ratio has not fallen.
const HIT_RATIO_MIN: f64 = 60.0;
/// A cache is full if it evicts at least one entry per this many misses.
const MISSES_PER_EVICTION_MAX: f64 = 2.0;
/// The kind of cause of a cache whose entries expire.
pub(crate) const EXPIRY: CauseKind = CauseKind::Expiry;
/// Expiries are usual, and no cause, if they were frequent in this many seconds before an incident.
const EXPIRY_HISTORY_S: f64 = 60.0;

impl Analysis<'_> {
    /// Looks for a cache whose hit ratio has fallen and whose misses cause the calls from `sites`. Appends it to the
    /// causal `chain`, and returns whether one was blamed.
    pub(super) fn explain_cold_cache(&self, chain: &mut Chain, sites: &[SiteId]) -> bool {
        self.caches(sites).into_iter().any(|(id, share)| {
            let fallen = self.hit_ratio(id).and_then(|meter| self.reading_evidence(meter));
            fallen.is_some_and(|fallen| self.blame_cold_cache(chain, id, share, fallen))
        })
    }

    /// Blames a cache in front of the call sites `sites` if its miss ratio has just risen by a larger factor than the
    /// `inbound` traffic. Both are compared with the immediately preceding sampling intervals. The usual baseline is
    /// unsuitable, because traffic that has grown for hours is far above it.
    pub(super) fn explain_sudden_misses(&self, chain: &mut Chain, sites: &[SiteId], inbound: &[SiteId]) -> bool {
        let recent = self.over(self.lead_up(self.during.start).start..self.during.start);
        let load = (self.calls(inbound, &self.during) / self.calls(inbound, &recent.during)).max(1.0);
        self.caches(sites).into_iter().any(|(id, share)| {
            let Some(meter) = self.hit_ratio(id) else { return false };
            let before = recent.mean_of(meter);
            let during = self.mean_of(meter);
            let has_jumped = 100.0 - during > CHANGED * load * (100.0 - before) && before - during >= DROP_POINTS_MIN;
            has_jumped && self.blame_cold_cache(chain, id, share, change("hit ratio", "%", (before, during)))
        })
    }

    fn blame_cold_cache(&self, chain: &mut Chain, id: ComponentId, share: f64, mut fallen: Evidence) -> bool {
        let at = Part::Component(id);
        // The analysed period can be short, and include an interval from before the fall.
        if let (Evidence::Changed { during, .. }, Some(meter)) = (&mut fallen, self.hit_ratio(id)) {
            *during = during.min(self.over(self.aftermath()).mean_of(meter));
        }

        if let Some(site) = self.host_site(id).filter(|_| self.was_at_work(Mechanism::FailedLookup(id))) {
            let claim = format!("lookups in {} fail or time out, and count as misses", name(self.layout, at));
            let is_new = chain.push(self.finding(CauseKind::FailedLookups, at, claim, vec![fallen]), at);
            if is_new {
                self.explain_host(chain, id, site);
            }
            return is_new;
        }

        let cause = self.finding(CauseKind::ColdCache, at, format!("{} is cold", name(self.layout, at)), vec![fallen]);
        let is_new = chain.push(Cause { is_certain: share >= CERTAIN, ..cause }, at);
        if is_new && let Some(expiry) = self.expiry(id) {
            chain.push(expiry, at);
        }
        is_new
    }

    /// The `ttl` of a cache, if lookups found expired entries for much of the period.
    fn steady_expiry(&self, id: ComponentId) -> Option<Evidence> {
        let cache = self.properties_of(id).cache?;
        let times = self.measure.cluster.mechanisms.get(&Mechanism::ExpiredEntry(id))?;
        let within = self.time(self.during.start)..=self.time(self.during.end);

        // A mechanism is recorded at most once per second.
        let seconds = times.iter().filter(|time| within.contains(&time.as_secs_f64())).count() as f64;
        let ttl = cache.ttl.filter(|_| 2.0 * seconds >= self.seconds(&self.during))?;
        Some(Evidence::Seen(format!("`ttl` is {ttl}")))
    }

    /// Returns a cause if entries of the cache expired as the problem began, and did so only rarely before.
    fn expiry(&self, id: ComponentId) -> Option<Cause> {
        let cache = self.properties_of(id).cache?;
        let times = self.measure.cluster.mechanisms.get(&Mechanism::ExpiredEntry(id))?;
        let from = self.time(self.lead_up(self.onset).start);
        let earlier = times.partition_point(|at| at.as_secs_f64() < from);
        let first = times.get(earlier)?.as_secs_f64();
        // A mechanism is recorded at most once per second.
        let recent = times[..earlier].iter().filter(|at| at.as_secs_f64() >= from - EXPIRY_HISTORY_S).count();
        if first > self.time(self.during.end) || recent as f64 > MENTIONED * from.min(EXPIRY_HISTORY_S) {
            return None;
        }

        let at = Part::Component(id);
        let mut evidence = vec![Evidence::Seen(format!("`ttl` is {}", cache.ttl?))];
        if !cache.coalesces {
            evidence
                .push(Evidence::Seen("`coalesce` is not set, so each request that misses loads the entry".to_owned()));
        }
        let claim = format!("the entries of {} expire", name(self.layout, at));
        Some(Cause { from_s: Some(first), ..self.finding(EXPIRY, at, claim, evidence) })
    }

    /// Extends `chain` with a cache that has a low hit ratio and whose misses are most of the service's load. The cause
    /// is marked as likely rather than certain, because the service may simply be too small.
    pub(super) fn explain_misses(&self, chain: &mut Chain, service: ServiceId) -> bool {
        let caches = self.caches(&self.sites_to(service));
        let Some(&(id, share)) = caches.first().filter(|(_, share)| *share >= CERTAIN) else { return false };
        let at = Part::Component(id);
        let cache = name(self.layout, Part::Component(id));
        chain.root().evidence.push(Evidence::Share { share, of: format!("of its load is misses of {cache}") });
        let is_low = self.hit_ratio(id).is_some_and(|meter| self.mean_of(meter) < HIT_RATIO_MIN);
        is_low && self.low_hit_ratio(id).is_some_and(|cause| chain.push(cause, at))
    }

    /// Says whether a cache misses because it is full. `None` for another component.
    pub(super) fn low_hit_ratio(&self, id: ComponentId) -> Option<Cause> {
        self.properties_of(id).cache?;
        let at = Part::Component(id);
        let cache = name(self.layout, at);
        let hits = Some(self.mean_of(self.hit_ratio(id)?)).filter(|hits| hits.is_finite())?;
        let evicted = self.reading(id, "evicted");
        let is_full = evicted > 0.0 && evicted >= self.misses(id) / MISSES_PER_EVICTION_MAX;

        let mut evidence = vec![Evidence::Share { share: hits / 100.0, of: "of lookups hit".to_owned() }];
        evidence.extend(is_full.then(|| Evidence::Seen(format!("it evicts {evicted:.0} entries per second"))));
        let (kind, claim) = if is_full {
            (CauseKind::SmallCache, format!("{cache} is too small for its keys"))
        } else if let Some(expired) = self.steady_expiry(id) {
            evidence.push(expired);
            (CauseKind::CacheMisses, format!("the entries of {cache} expire before they are used again"))
        } else {
            (CauseKind::CacheMisses, format!("{cache} has a low hit ratio"))
        };
        Some(Cause { is_certain: false, ..self.finding(kind, at, claim, evidence) })
    }

    /// The calls per second of the busiest call site behind a cache.
    fn misses(&self, id: ComponentId) -> f64 {
        self.sites_inside(id).into_iter().map(|site| self.calls(&[site], &self.during)).fold(0.0, f64::max)
    }

    /// Finds the caches in front of any of the call `sites`, each with its fraction of those calls, largest first.
    fn caches(&self, sites: &[SiteId]) -> Vec<(ComponentId, f64)> {
        let all = self.calls(sites, &self.during);
        let each = sites.iter().flat_map(|site| {
            self.components_around(*site).iter().map(move |id| (*id, self.calls(&[*site], &self.during) / all))
        });
        ranked(each.filter(|(id, _)| self.properties_of(*id).cache.is_some()))
    }

    fn hit_ratio(&self, id: ComponentId) -> Option<&ReadingMeter> {
        self.measure.components[usize::from(id.0)].iter().find(|meter| meter.reading.kind == metric_spec::Kind::Share)
    }
}
