//! Builds the scenario in which an [unknown](crate::schema::Unknown) has one of its values.

mod step_changes;

use gameday_syntax::tree::Item;
use models::component::{Component, Lock};
use sim_core::dist::Distribution;
use sim_core::{Bytes, Cores, SimDuration};

use self::step_changes::{add_round_trips, add_wait, edit_steps, hold_lock, move_time, scale_times, turn_into_waiting};
use crate::inputs::Inputs;
use crate::schema::{Scenario, Step, UnknownRange, split_reference};
use crate::text::key;
use crate::{named_targets, validate};

/// The name of the node pool that stands for the one machine of a system.
pub const HOST: &str = "host";
/// The CPU request of each pod on the host, in millicores. Containers have equal weights, and any number of them fits.
const HOST_REQUEST_MILLI: u64 = 1;
/// A start-up time varies by this fraction to each side, so that the timers of replicas do not fall into step.
const JITTER: f64 = 0.1;

/// The node pool of a host with `cores`, in RON. Its memory is not a limit.
fn host_pool(cores: u32) -> String {
    format!(r#"(count: 1, cpu: "{cores}", memory: "1024GiB", pods: 1000)"#)
}

/// Puts all services on one host with `cores`, which settles that unknown.
pub fn set_host(scenario: &mut Item, cores: u32) {
    scenario.entry("nodes", "{}").set(HOST, Item::new(host_pool(cores)));
    scenario.at_mut(&["unknowns"]).into_iter().for_each(|unknowns| unknowns.remove(HOST));
    // Docker does not reserve CPU, so a reservation must not keep a container from starting.
    let services = scenario.at_mut(&["services"]).into_iter().flat_map(Item::members_mut);
    services.filter_map(|own| own.at_mut(&["pod"])).for_each(|pod| pod.remove("cpu"));
    place_on_host(scenario);
}

/// Gives each service without a CPU request that of a container, if the scenario's only node pool is the [`HOST`].
pub fn place_on_host(scenario: &mut Item) {
    if !matches!(scenario.all("nodes"), [only] if only.name == HOST) {
        return;
    }
    for service in scenario.at_mut(&["services"]).into_iter().flat_map(Item::members_mut) {
        if service.bracket().is_some() && service.at(&["pod", "cpu"]).is_none() {
            service.entry("pod", "()").set("cpu", Item::string(&Cores::milli(HOST_REQUEST_MILLI).to_string()));
        }
    }
}

/// Gives the unknown with `range` the `value` in `scenario`.
fn apply(range: &UnknownRange, value: &str, scenario: &mut Scenario) -> Result<(), String> {
    let number = || value.parse::<f64>().map_err(|_| format!("{value} is not a number"));
    match range {
        UnknownRange::Setting { path, .. } => *scenario = scenario.with(&[format!("{path}={value}")])?,
        UnknownRange::HostCores { .. } => {
            *scenario = scenario.with(&[format!("nodes.{HOST}={}", host_pool(number()? as u32))])?;
            scenario.services.values_mut().for_each(|own| own.pod.cpu = Some(Cores::milli(HOST_REQUEST_MILLI)));
        }
        UnknownRange::ServiceTime { .. } => scale_times(scenario, None, number()?, true)?,
        UnknownRange::CpuTime { of, .. } => scale_times(scenario, Some(of), number()?, false)?,
        UnknownRange::RoundTrips { from, to, .. } => add_round_trips(scenario, (from, to), number()? as usize),
        UnknownRange::CpuShare { of, .. } => {
            let share = number()?;
            of.iter().filter(|_| share < 1.0).for_each(|name| turn_into_waiting(scenario, name, share));
        }
        UnknownRange::TimeIn { of, from, takes_work, cpu_share, .. } => match number()? {
            0.0 => {}
            share => move_time(scenario, (from, of), share, (*takes_work, *cpu_share))?,
        },
        UnknownRange::LockShare { of, holders, shared, .. } => match number()? {
            0.0 => {}
            share => {
                let lock = format!("{of}-assumed-lock");
                let settings = Lock {
                    holders: *holders as usize,
                    shared: *shared,
                    timeout: None,
                    location: Default::default(),
                    session_timeout: None,
                };
                scenario.components.insert(lock.clone(), Component::Lock(settings));
                hold_lock(scenario, of, &lock, share);
            }
        },
        UnknownRange::WaitTime { of, .. } => {
            add_wait(scenario, of, value.parse::<SimDuration>().map_err(|error| error.to_string())?);
        }
        UnknownRange::Copies { of, .. } => set_copies(scenario, of, number()? as u16)?,
        UnknownRange::StartupTime { of, .. } => {
            let mean = value.parse::<SimDuration>().map_err(|error| error.to_string())?;
            for (_, service) in scenario.services.iter_mut().filter(|(name, _)| of.contains(name)) {
                let (low, high) = (mean.scale(1.0 - JITTER), mean.scale(1.0 + JITTER));
                let jittered = Distribution::Uniform { low, high };
                service.pod.startup = Some(if low < high { jittered } else { Distribution::Constant(mean) });
            }
        }
        UnknownRange::MemoryUse { of, .. } => {
            for (name, service) in scenario.services.iter_mut().filter(|(name, _)| of.contains(name)) {
                let memory = service.memory.as_mut().ok_or_else(|| format!("{name} has no `memory`"))?;
                memory.base = Bytes::new((memory.limit.count() as f64 * number()?) as u64);
            }
        }
        UnknownRange::Calls { to, .. } => {
            let times = number()?;
            edit_steps(scenario, None, &mut |steps| {
                let is_call = |step: &Step| step.calls().iter().any(|call| split_reference(&call.to).0 == to);
                let copies = |step: Step| vec![step.clone(); if is_call(&step) { times as usize } else { 1 }];
                *steps = std::mem::take(steps).into_iter().flat_map(copies).collect();
            });
            // Requests that come straight from clients must not get faster.
            let mut targets = scenario.workloads.values().flat_map(|workload| workload.targets());
            if !targets.any(|(_, target)| split_reference(target).0 == to) {
                scale_times(scenario, Some(to), 1.0 / times, true)?;
            }
        }
    }
    Ok(())
}

/// The scenario in which some unknowns have the given values, and the others their estimates. It has no unknowns.
///
/// # Errors
///
/// The first reason why that scenario is invalid.
pub fn assume(
    scenario: &Scenario,
    inputs: &Inputs,
    values: &[(&UnknownRange, &str)],
) -> Result<(Scenario, Inputs), String> {
    let (mut scenario, mut inputs) = (scenario.clone(), inputs.clone());
    scenario.unknowns.clear();
    inputs.guessed_unknowns.clear();
    if values.is_empty() {
        return Ok((scenario, inputs));
    }
    values.iter().try_for_each(|(range, value)| apply(range, value, &mut scenario))?;
    let unknown_names = named_targets::resolve(&mut scenario);
    let inputs = inputs.reload(&scenario);
    if let Some(problem) = unknown_names.into_iter().chain(validate::validate(&scenario, &inputs)).next() {
        return Err(format!("{} (at {})", problem.message, problem.path));
    }
    scenario.fill_in();
    Ok((scenario, inputs))
}

/// Merges the shards of a database, so that `copies` of its replicas have each record. If the replicas do not divide
/// into groups of that size, there are fewer copies.
fn set_copies(scenario: &mut Scenario, name: &str, copies: u16) -> Result<(), String> {
    let shards =
        modulo_shards(scenario, name).ok_or_else(|| format!("{name} is no `Database` with `Modulo` sharding"))?;
    if let Some(copies) = (2..=copies).rfind(|copies| shards.is_multiple_of(*copies)) {
        let settings = [
            format!("sharding=Modulo(shards: {})", shards / copies),
            "replication=Quorum(write: 1, read: 1)".to_owned(),
        ];
        *scenario = scenario.with(&settings.map(|setting| format!("components.{}.{setting}", key(name))))?;
    }
    Ok(())
}

/// The number of shards of a component, if it is a database with `Modulo` sharding.
pub(crate) fn modulo_shards(scenario: &Scenario, name: &str) -> Option<u16> {
    scenario.components.get(name)?.properties().data?.modulo_shards
}
