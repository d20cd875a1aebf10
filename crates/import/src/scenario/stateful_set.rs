//! Writes the `stateful` field of a StatefulSet. Values that equal the scenario's defaults are left out of the file.

use super::quantities::given;
use crate::ron_output::{Entry, field, fields, plain, text};
use crate::system::{Reach, Strategy, Volume, Workload};

/// The assumed time to attach a volume, which no manifest gives.
const ATTACH: &str = "10s";

pub(super) fn stateful(workload: &Workload) -> Option<Entry> {
    let stateful = workload.stateful.as_ref()?;
    let is_manual = matches!(workload.strategy, Some(Strategy::OnDelete));
    let mut settings = Vec::from_iter(given("pod_management", &stateful.management, "OrderedReady", plain));
    settings.extend(is_manual.then(|| field("update", plain("OnDelete")).origins(workload.origins.of("strategy"))));
    settings.extend(given("partition", &stateful.partition, 0, plain).map(|partition| partition.implied(is_manual)));
    let shared = stateful.volume.as_ref().filter(|volume| volume.reach == Reach::Anywhere);
    settings.extend(stateful.volume.as_ref().filter(|_| shared.is_none()).map(volume));
    let comment =
        shared.map(|_| "Its volumes are file storage that any node can mount, so they are omitted.".to_owned());
    Some(field("stateful", fields("", settings)).comments(comment).origins(shared.map(|volume| &volume.origin)))
}

fn volume(volume: &Volume) -> Entry {
    let class = match volume.class.as_str() {
        "" => "The default storage class".to_owned(),
        name => format!("The storage class {name}"),
    };
    let is_guess = volume.origin.is_guess();
    let scope = field("scope", plain(format!("{:?}", volume.reach))).origin(&volume.origin);
    if volume.reach == Reach::Node {
        let comment = format!("{class} {} local disks.", if is_guess { "seems to provide" } else { "provides" });
        return field("volume", fields("", vec![scope])).comments([comment]);
    }
    let attach = field("attach", text(ATTACH)).guessed("the time to attach a volume depends on the provider");
    let comment = is_guess.then(|| format!("{class} is not in the files, or its provisioner is unknown."));
    field("volume", fields("", vec![scope, attach])).comments(comment)
}
