//! Fits CPU requests to the measured use.
//!
//! Requests are derived from CPU usage instead of by search, because a smaller request has no effect while nodes are
//! idle. An HPA's target is a percentage of the request, so it is adjusted too, and the HPA never scales up later than
//! before.

use gameday_loader::text::key;
use gameday_studies::trials::runner::Halt;
use sim_core::Cores;

use super::size_settings::{Knobs, TARGET_MAX};
use crate::results::Change;
use crate::system_under_test::{INITIAL_REPLICATIONS, Point, System};

/// The target peak CPU usage of a pod, as a fraction of its request.
const USED: f64 = 0.7;
/// Proposed CPU requests are rounded to multiples of this many millicores.
const GRAIN: f64 = 10.0;
/// A CPU request is changed only if it differs by more than this fraction.
const CHANGE_MIN: f64 = 0.1;
/// The core count given to a replica with unlimited cores while its CPU usage is measured. A finite count is needed
/// because usage is reported as a percentage of the cores.
const UNLIMITED: u32 = 1_024;

/// Proposes CPU requests and HPA targets from the usage measured with the capacity settings `values` at the load
/// `point`.
pub(super) fn fit(system: &System<'_>, knobs: &Knobs, values: &[u32], point: &Point) -> Result<Vec<Change>, Halt> {
    let services = system
        .scenario()
        .services
        .iter()
        .filter(|(name, _)| knobs.has(name) && system.question.with_requests.contains(*name));
    let services: Vec<_> = services.filter_map(|(name, service)| Some((name, service, service.pod.cpu?))).collect();
    if services.is_empty() {
        return Ok(Vec::new());
    }
    let unlimited = services.iter().filter(|(_, service, _)| service.usable_cores().is_none());
    let cores: Vec<String> = unlimited.map(|(name, ..)| format!("services.{}.cores={UNLIMITED}", key(name))).collect();
    let measured =
        system.test(&Point::new(point.factor, &[point.set.clone(), cores].concat()), INITIAL_REPLICATIONS)?.trial;
    let mut changes = Vec::new();
    for (name, service, today) in services {
        let Some(percent) = measured.metric("service", name, "cpu.peak").filter(|percent| *percent > 0.0) else {
            continue;
        };
        let millicores = 10.0 * percent * service.usable_cores().unwrap_or(UNLIMITED.into());
        let request = Cores::milli(((millicores / USED / GRAIN).ceil() * GRAIN) as u64);
        let request = service.pod.cpu_limit.map_or(request, |limit| request.min(limit));
        let ratio = today.as_milli() as f64 / request.as_milli() as f64;
        if (ratio - 1.0).abs() <= CHANGE_MIN {
            continue;
        }
        let path = format!("services.{}.pod.cpu", key(name));
        changes.push(Change { path, from: today.to_string(), to: request.to_string() });
        for (knob, value) in knobs.0.iter().zip(values).filter(|(knob, _)| knob.part == *name) {
            if let (Some(from), Some(chosen)) = (knob.percent(knob.today), knob.percent(*value)) {
                let target = ((f64::from(chosen) * ratio) as u32).clamp(1, TARGET_MAX.max(chosen));
                changes.push(Change { path: knob.path.clone(), from: format!("{from}%"), to: format!("{target}%") });
            }
        }
    }
    Ok(changes)
}
