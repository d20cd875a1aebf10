//! Measures what remains of a fault from which the system has not recovered.

use models::chaos::Aim;
use serde::{Deserialize, Serialize};
use sim_core::SimDuration;

use crate::baseline::Baseline;
use crate::episode::Episode;
use crate::minutes;
use crate::timeline::{Defect, Halt, Timeline};

/// The time for which such a system is watched.
const CONFIRMATION: SimDuration = minutes(10);
/// Two such measurements of one state can differ by this much.
const NOISE: f64 = 0.02;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct LastingHarm {
    pub(crate) defect: Defect,
    /// The added unavailability of each measure.
    pub(crate) shares: Vec<f64>,
}

impl LastingHarm {
    /// `None` if the system is normal in any of the next minutes.
    pub(crate) fn measure(baseline: &Baseline<'_>, timeline: &mut Timeline<'_>) -> Result<Option<LastingHarm>, Halt> {
        let end = timeline.sim.now() + CONFIRMATION;
        let downtime = timeline.downtime();
        let mut defect = None;
        while timeline.sim.now() < end {
            let before = timeline.reading();
            timeline.simulate(minutes(2))?;
            defect = timeline.defect(&timeline.status());
            if defect.is_none() && !timeline.normal.is_exceeded(&before, &timeline.reading()) {
                return Ok(None);
            }
        }

        let mut shares = timeline.downtime_beyond(&downtime);
        for (share, calm) in shares.iter_mut().zip(&baseline.calm_rates) {
            *share = (*share / CONFIRMATION.as_secs_f64() - calm).max(0.0);
        }
        let defect = if timeline.is_cut_short { Defect::Recovering } else { defect.unwrap_or(Defect::Failures) };
        Ok(Some(LastingHarm { defect, shares: baseline.by_measure(&shares) }))
    }

    /// The harm that an injection has caused, or has added to that of the earlier ones in the `control`.
    pub(crate) fn added(
        baseline: &Baseline<'_>,
        faulty: &mut Timeline<'_>,
        control: &mut Timeline<'_>,
    ) -> Result<Option<LastingHarm>, Halt> {
        let with = LastingHarm::measure(baseline, faulty)?;
        let Some(without) = LastingHarm::measure(baseline, control)? else { return Ok(with) };
        Ok(with.filter(|harm| {
            harm.shares.iter().zip(&without.shares).any(|(share, before)| *share > 2.0 * before + NOISE)
        }))
    }
}

/// If a recurring release would replace the faulty version that an episode has left, counts its harm until then.
pub(crate) fn end_with_next_release(episode: &mut Episode, timeline: &Timeline<'_>) -> Result<(), Halt> {
    let Some(harm) = episode.lasting.as_ref().filter(|harm| harm.defect == Defect::FaultyVersion) else {
        return Ok(());
    };

    let mut rate = 0.0;
    for process in timeline.context.system.processes.iter().filter(|process| process.is_good_release) {
        let mut later = timeline.fork();
        later.strike(process, Aim::Target, None);
        if later.recover()?.is_some() {
            // The next round of a periodic fault is half a period away.
            rate += process.rate * if process.grid.is_some() { 2.0 } else { 1.0 };
        }
    }

    if rate > 0.0 {
        for (seconds, share) in episode.downtime.iter_mut().zip(&harm.shares) {
            *seconds += share / rate;
        }
        episode.stretch = episode.stretch.max(1.0 / rate / CONFIRMATION.as_secs_f64());
        episode.lasting = None;
    }
    Ok(())
}
