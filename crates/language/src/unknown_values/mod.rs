//! Lists the values that an [unknown](crate::schema::Unknown) can take, and builds the scenario that has one of them.

mod step_changes;

use gameday_syntax::tree::Item;
use models::component::database::shards::Sharding;
use models::component::{Component, Lock};
use sim_core::dist::Distribution;
use sim_core::{Bytes, Cores, SimDuration};

use self::step_changes::{add_round_trips, add_wait, edit_steps, hold_lock, move_time, scale_times, turn_into_waiting};
use crate::inputs::Inputs;
use crate::schema::unknowns::UNKNOWNS;
use crate::schema::{Scenario, Step, UnknownRange, split_reference};
use crate::text::key;
use crate::validate;

/// The name of the node pool that stands for the one machine of a system.
pub const HOST: &str = "host";
/// The CPU request of each pod on the host, in millicores. Containers have equal weights, and any number of them fits.
const HOST_REQUEST_MILLI: u64 = 1;
/// The number of steps into which a range is divided.
const STEPS: u32 = 32;
/// A start-up time varies by this fraction to each side, so that the timers of replicas do not fall into step.
const JITTER: f64 = 0.1;
/// The number of services that a message names.
const NAMED_MAX: usize = 3;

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

impl UnknownRange {
    /// What varies, as a noun phrase.
    pub fn subject(&self) -> String {
        match self {
            UnknownRange::Setting { path, .. } => format!("`{path}`"),
            UnknownRange::HostCores { .. } => "the number of cores of the host".to_owned(),
            UnknownRange::ServiceTime { .. } => "the factor on all service times".to_owned(),
            UnknownRange::CpuTime { of, .. } => format!("the factor on the CPU time of {of}"),
            UnknownRange::Calls { to, .. } => format!("the number of calls to {to} in a row"),
            UnknownRange::RoundTrips { from, to, .. } => {
                format!("the number of extra round trips to {to} in a request of {from}")
            }
            UnknownRange::CpuShare { of, .. } => format!("the fraction of the time in {} that is CPU time", names(of)),
            UnknownRange::TimeIn { of, from, .. } => {
                format!("the fraction of the time of {from} that is spent in {}", names(of))
            }
            UnknownRange::LockShare { of, .. } => format!("the fraction of the time in {of} that holds a lock"),
            UnknownRange::WaitTime { of, .. } => format!("the time that a request waits in {}", names(of)),
            UnknownRange::Copies { of, .. } => format!("the number of copies of each record in {of}"),
            UnknownRange::StartupTime { of, .. } => format!("the start-up time of {}", names(of)),
            UnknownRange::MemoryUse { of, .. } => format!("the fraction of the memory limit in use by {}", names(of)),
        }
    }

    /// Values from the most favourable end of the range to the other. There is at least one.
    pub fn values(&self) -> Vec<String> {
        let counts = |best: u32, worst: u32| between(best.into(), worst.into(), &|value| format!("{value:.0}"));
        match self {
            UnknownRange::Setting { best, worst, .. } => settings_between(best, worst),
            UnknownRange::HostCores { low, high } | UnknownRange::Copies { low, high, .. } => counts(*high, *low),
            UnknownRange::Calls { low, high, .. } | UnknownRange::RoundTrips { low, high, .. } => counts(*low, *high),
            UnknownRange::ServiceTime { low, high }
            | UnknownRange::CpuTime { low, high, .. }
            | UnknownRange::TimeIn { low, high, .. }
            | UnknownRange::LockShare { low, high, .. }
            | UnknownRange::CpuShare { low, high, .. }
            | UnknownRange::MemoryUse { low, high, .. } => between(*low, *high, &rounded),
            UnknownRange::StartupTime { low, high, .. } | UnknownRange::WaitTime { low, high, .. } => {
                between(low.as_secs_f64(), high.as_secs_f64(), &|seconds| format!("{}s", rounded(seconds)))
            }
        }
    }

    /// Whether the larger values are the favourable ones. A `Setting` counts as one for which they are not.
    pub fn is_more_better(&self) -> bool {
        matches!(self, UnknownRange::HostCores { .. } | UnknownRange::Copies { .. })
    }

    /// The words that put a limit on the value from the unfavourable side.
    pub fn limit_words(&self) -> &'static str {
        match self {
            _ if self.is_more_better() => "at least",
            UnknownRange::Setting { .. } => "no worse than",
            _ => "at most",
        }
    }

    fn apply(&self, value: &str, scenario: &mut Scenario) -> Result<(), String> {
        let number = || value.parse::<f64>().map_err(|_| format!("{value} is not a number"));
        match self {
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
    inputs.extensions.unset(&UNKNOWNS, "");
    inputs.extensions.trust_guesses();
    if values.is_empty() {
        return Ok((scenario, inputs));
    }
    values.iter().try_for_each(|(range, value)| range.apply(value, &mut scenario))?;
    inputs.follow(&scenario);
    if let Some(problem) = validate::validate(&scenario, &inputs).into_iter().next() {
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
    let Component::Database(database) = scenario.components.get(name)? else { return None };
    if let Sharding::Modulo(modulo) = &database.sharding { Some(modulo.shards) } else { None }
}

fn names(services: &[String]) -> String {
    match services.split_last() {
        Some((last, [])) => last.clone(),
        Some((last, others)) if others.len() < NAMED_MAX => format!("{} and {last}", others.join(", ")),
        Some((_, others)) => format!("{} and {} other services", others[0], others.len()),
        None => "no service".to_owned(),
    }
}

/// The distinct texts of values from `best` to `worst`. They differ by equal factors, unless an end is zero.
fn between(best: f64, worst: f64, text: &dyn Fn(f64) -> String) -> Vec<String> {
    let value = |step: u32| {
        let share = f64::from(step) / f64::from(STEPS);
        if best * worst > 0.0 { best * libm::pow(worst / best, share) } else { best + share * (worst - best) }
    };
    let mut values: Vec<String> = (0..=STEPS).map(|step| text(value(step))).collect();
    values.dedup();
    values
}

/// `value` with three significant digits.
fn rounded(value: f64) -> String {
    format!("{value:.2e}").parse::<f64>().unwrap_or(value).to_string()
}

/// The values of a setting. There are some between the ends if both are durations, or numbers with the same unit.
fn settings_between(best: &str, worst: &str) -> Vec<String> {
    fn split(text: &str) -> Option<(f64, &str)> {
        let (number, unit) =
            text.split_at(text.find(|own: char| !own.is_ascii_digit() && own != '.').unwrap_or(text.len()));
        Some((number.parse().ok()?, unit))
    }
    let seconds = |text: &str| text.parse::<SimDuration>().ok().map(SimDuration::as_secs_f64);
    let is_whole = |text: &str| text.parse::<u64>().is_ok();
    let values = match (split(best).zip(split(worst)), seconds(best).zip(seconds(worst))) {
        (Some(((from, _), (to, _))), _) if is_whole(best) && is_whole(worst) => {
            between(from, to, &|value| format!("{value:.0}"))
        }
        (Some(((from, unit), (to, other))), _) if unit == other => {
            between(from, to, &|value| format!("{}{unit}", rounded(value)))
        }
        (_, Some((from, to))) => between(from, to, &|value| format!("{}s", rounded(value))),
        _ => Vec::new(),
    };
    let inner = values.get(1..values.len().saturating_sub(1)).unwrap_or_default();
    [&[best.to_owned()], inner, &[worst.to_owned()]].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_has_values_between_its_ends_if_they_are_quantities() {
        assert_eq!(settings_between("4", "1"), ["4", "3", "2", "1"]);
        assert_eq!(settings_between("RoundRobin", "Random"), ["RoundRobin", "Random"]);
        for (best, worst, middle) in [("10/s", "1000/s", "100/s"), ("15s", "1min", "30s"), ("0%", "10%", "5%")] {
            let values = settings_between(best, worst);
            assert_eq!([&values[0], &values[16], &values[32]], [best, middle, worst]);
        }
    }
}
