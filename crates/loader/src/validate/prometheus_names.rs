//! Validates the names in Prometheus series: the `metadata` of services, and `monitoring.mappings`.

use std::collections::BTreeMap;

use super::Check;
use crate::schema::{ControllerKind, SeriesMapping};
use crate::series::Exports;
use crate::text::key;

impl Check<'_> {
    pub(super) fn series(&mut self, mappings: &[SeriesMapping]) {
        let exports = Exports::of(self.scenario);
        let mut workloads = BTreeMap::new();
        for (names, service) in exports.services().iter().zip(self.scenario.services.values()) {
            let path = format!("services.{}.metadata", key(&names.name));
            if (names.kind == ControllerKind::StatefulSet) != service.stateful.is_some() {
                self.invalid(&format!("{path}.kind"), "`kind` must be StatefulSet if and only if `stateful` is set");
            }
            if let Some(other) = workloads.insert((&names.namespace, &names.workload, names.kind.label()), &names.name)
            {
                self.invalid(&path, format!("service {other:?} has the same namespace, name and kind"));
            }
        }
        for (index, mapping) in mappings.iter().enumerate() {
            self.series_mapping(&format!("monitoring.mappings[{index}]"), mapping, &exports.mappable(index));
        }
    }

    fn series_mapping(&mut self, path: &str, mapping: &SeriesMapping, (metrics, labels): &(Vec<String>, Vec<String>)) {
        if let Some(metric) = mapping.metric.as_ref().filter(|metric| !metrics.contains(metric)) {
            return self.unknown(&format!("{path}.metric"), "metric", metric, metrics.iter().map(String::as_str));
        }
        match &mapping.name {
            Some(_) if mapping.metric.is_none() => self.invalid(path, "`name` requires the `metric` to copy"),
            Some(name) if !is_name(&name.replace(':', "_")) => {
                self.invalid(&format!("{path}.name"), format!("{name:?} is not a valid metric name"));
            }
            None if mapping.values.is_empty() && mapping.rename.is_empty() && mapping.labels.is_empty() => {
                self.invalid(path, "a mapping needs `name`, `values`, `rename` or `labels`");
            }
            _ => {}
        }
        if let Some(service) = &mapping.service {
            self.named_service(&format!("{path}.service"), service);
        }
        let values = mapping.values.keys().map(|label| ("values", label));
        for (field, label) in values.chain(mapping.rename.keys().map(|label| ("rename", label))) {
            if !labels.contains(label) {
                self.unknown(&format!("{path}.{field}"), "label", label, labels.iter().map(String::as_str));
            }
        }
        let renamed = mapping.rename.values().map(|label| ("rename", label));
        for (field, label) in renamed.chain(mapping.labels.keys().map(|label| ("labels", label))) {
            if !is_name(label) || label.starts_with("__") || label == "le" {
                self.invalid(&format!("{path}.{field}"), format!("{label:?} is reserved, or not a valid label name"));
            }
        }
    }
}

fn is_name(name: &str) -> bool {
    name.starts_with(|first: char| !first.is_ascii_digit())
        && name.chars().all(|character| character.is_ascii_alphanumeric() || character == '_')
}
