//! Indexes a replication's measurements once, so that the trigger search does not scan them for every incident.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::ops::Range;

use gameday_engine::topology::Topology;
use gameday_loader::layout::{Caller, Layout};
use gameday_loader::schema::InjectionSpec;
use models::requests::attribution::{Held, Holder, Kind, Part};
use models::requests::workload::WorkloadId;
use models::service::ServiceId;

use crate::incidents::requests::step_counts;
use crate::metrics::Replication;

/// An observation: the index of its sampling interval, the observed value and its count.
type Observed<T> = (usize, T, f64);

pub(super) struct Context<'a> {
    pub(super) layout: &'a Layout<'a>,
    pub(super) replication: &'a Replication,
    pub(super) topology: Topology,
    /// The faults, followed by the operator actions.
    pub(super) specs: Vec<InjectionSpec<'a>>,
    /// The services that each entry of `specs` names in `target` and `from`.
    pub(super) named: Vec<Vec<ServiceId>>,
    /// For each workload, the services that its clients depend on.
    dependencies: Vec<OnceCell<Vec<ServiceId>>>,
    /// For each service, the cumulative call counts as (bad calls, all calls). There is one entry for the start of each
    /// sampling interval, and one for the end of the run.
    calls: Vec<OnceCell<Vec<(f64, f64)>>>,
    /// For each workload, where and why its failed or slow requests first went wrong.
    causes: Vec<Vec<Observed<(Part, Kind)>>>,
    /// For each service or component, two kinds of sample: the requests that occupied it, and the causes of slow or
    /// failed calls to it.
    holders: BTreeMap<Part, Vec<Observed<&'a Holder>>>,
}

impl<'a> Context<'a> {
    pub(super) fn new(layout: &'a Layout<'a>, replication: &'a Replication) -> Context<'a> {
        let scenario = layout.scenario;
        let mut causes = vec![Vec::new(); scenario.workloads.len()];
        let mut holders = BTreeMap::<_, Vec<_>>::new();
        for (at, step) in replication.measure.causes.iter().enumerate() {
            for ((cause, (workload, _)), bad) in &step.bad {
                causes[usize::from(workload.0)].push((at, (cause.at, cause.kind), bad.all()));
            }
            for (holder, count) in &step.holders {
                let part = match holder.held {
                    Held::Place(part) => part,
                    Held::Call(site) | Held::Failure(site) => Part::Service(layout.sites[usize::from(site.0)].callee),
                };
                holders.entry(part).or_default().push((at, holder, *count as f64));
            }
        }
        let named = |spec: InjectionSpec<'_>| {
            [spec.target, spec.from].iter().filter_map(|side| Some(layout.service(side.service.as_ref()?))).collect()
        };
        Context {
            layout,
            replication,
            named: scenario.injections().map(named).collect(),
            topology: Topology::new(layout),
            specs: scenario.injections().collect(),
            dependencies: vec![OnceCell::new(); scenario.workloads.len()],
            calls: vec![OnceCell::new(); scenario.services.len()],
            causes,
            holders,
        }
    }

    /// The services that the clients of a workload depend on.
    pub(super) fn dependencies(&self, id: WorkloadId) -> &[ServiceId] {
        self.dependencies[usize::from(id.0)].get_or_init(|| self.topology.downstream(vec![Caller::Workload(id)]))
    }

    /// Returns the number of failed or slow calls to a service and the number of all calls to it, in the sampling
    /// intervals between `from` and `to` seconds.
    pub(super) fn calls(&self, id: ServiceId, from: f64, to: f64) -> (f64, f64) {
        let meter = &self.replication.measure.services[usize::from(id.0)].calls;
        let totals = self.calls[usize::from(id.0)].get_or_init(|| {
            let mut totals = vec![(0.0, 0.0)];
            for (at, step) in step_counts(meter).iter().enumerate() {
                totals.push((totals[at].0 + step.bad(), totals[at].1 + step.ended));
            }
            totals
        });
        let steps = &meter.steps[..totals.len() - 1];
        let first = steps.partition_point(|step| step.start().as_secs_f64() < from);
        let end = steps.partition_point(|step| step.end.as_secs_f64() <= to).max(first);
        (totals[end].0 - totals[first].0, totals[end].1 - totals[first].1)
    }

    /// Returns where and why the failed or slow requests of `workload` first went wrong, in the sampling intervals
    /// `steps`.
    pub(super) fn causes(&self, workload: usize, steps: &Range<usize>) -> &[Observed<(Part, Kind)>] {
        within(&self.causes[workload], steps)
    }

    /// Returns the samples taken at `part` in the sampling intervals `steps`. They show the requests that occupied the
    /// part, and the causes of slow or failed calls to it.
    pub(super) fn holders(&self, part: Part, steps: &Range<usize>) -> &[Observed<&'a Holder>] {
        self.holders.get(&part).map_or(&[], |all| within(all, steps))
    }
}

fn within<'o, T>(all: &'o [Observed<T>], steps: &Range<usize>) -> &'o [Observed<T>] {
    let [first, end] = [steps.start, steps.end].map(|step| all.partition_point(|(at, ..)| *at < step));
    &all[first..end.max(first)]
}
