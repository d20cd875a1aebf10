//! Writes the `stateful` field of a StatefulSet. Values equal to the scenario's defaults are omitted.

use crate::kubernetes::{Reach, Volume};
use crate::ron::{Entry, field, fields, plain, text};
use crate::system::{Strategy, Workload};

/// The placeholder for the time to attach a volume, which no manifest gives.
const ATTACH: &str = "10s";

pub(super) fn stateful(workload: &Workload) -> Option<Entry> {
    let stateful = workload.stateful.as_ref()?;
    let mut settings = Vec::from_iter(stateful.is_parallel.then(|| field("pod_management", plain("Parallel"))));
    if matches!(workload.strategy, Some(Strategy::OnDelete)) {
        settings.push(field("update", plain("OnDelete")));
    } else if stateful.partition > 0 {
        settings.push(field("partition", plain(stateful.partition)));
    }
    settings.extend(stateful.volume.as_ref().and_then(volume));
    let is_shared = |volume: &&Volume| volume.reach == Reach::Anywhere;
    let shared = stateful.volume.as_ref().filter(is_shared);
    let comment =
        shared.map(|_| "Its volumes are file storage that any node can mount, so they are omitted.".to_owned());
    let is_guess = shared.is_some_and(|volume| volume.is_guess);
    Some(field("stateful", fields("", settings)).comments(comment).guess(is_guess))
}

fn volume(volume: &Volume) -> Option<Entry> {
    let class = match volume.class.as_str() {
        "" => "The default storage class".to_owned(),
        name => format!("The storage class {name}"),
    };
    let (scope, comment) = match volume.reach {
        Reach::Anywhere => return None,
        // The files do not describe the nodes, which a local volume requires.
        Reach::Node => {
            let provides = if volume.is_guess { "seems to provide" } else { "provides" };
            let advice = "add `nodes`, and replace this with `volume: (scope: Node)`";
            ("Zone", Some(format!("{class} {provides} local disks. To model them, {advice}.")))
        }
        reach => {
            let scope = if reach == Reach::Zone { "Zone" } else { "Region" };
            (scope, volume.is_guess.then(|| format!("{class} is not in the files, or its provisioner is unknown.")))
        }
    };
    let scope = field("scope", plain(scope)).guess(comment.is_some());
    Some(field("volume", fields("", vec![scope, field("attach", text(ATTACH)).guess(true)])).comments(comment))
}
