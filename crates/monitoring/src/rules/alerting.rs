//! Follows the alerts of one alerting rule from evaluation to evaluation.

use std::collections::BTreeMap;

use sim_core::order::Order;
use sim_core::{SimDuration, Time};

use super::{Alert, Annotations};
use crate::alert_template::Template;
use crate::limits::Usage;
use crate::memo::{Memo, Positions};
use crate::promql::{EvaluationError, Item};
use crate::series::{Identity, Store, Symbol};

#[derive(Clone, Debug, Default)]
pub(super) struct Alerting {
    pub(super) hold: SimDuration,
    keep: SimDuration,
    annotations: Annotations,
    /// The pending and firing alerts, sorted by their labels.
    active: Vec<Active>,
    /// Caches the alert labels of each result series after template expansion. Each entry is (bits of the sample value
    /// used in the expansion, labels).
    labelled: Memo<Identity, Option<(u64, Identity)>>,
    /// Maps an alert's label set to its index in the current evaluation's list of [`Triggered`] alerts.
    triggered: Positions<Identity>,
    /// The interned strings `alertstate`, `pending`, `firing`, `ALERTS` and `ALERTS_FOR_STATE`.
    symbols: Option<[Symbol; 5]>,
}

/// An alert that is pending or fires.
#[derive(Clone, Debug)]
struct Active {
    /// The alert's index in the list of all alerts.
    number: usize,
    labels: Identity,
    /// The query result with which this alert's annotations were last expanded.
    result: Item,
    /// When the alert's condition stopped holding, if `keep_firing_for` is keeping it firing.
    over_since: Option<Time>,
    /// The `ALERTS` series last written for this alert, and whether the alert was firing then.
    written: Option<(bool, Identity)>,
}

/// An alert whose condition holds.
#[derive(Clone, Copy)]
pub(super) struct Triggered {
    labels: Identity,
    result: Item,
}

/// The context for one round of rule evaluation: the time, and the rule file's alerts.
pub(super) struct Tick<'a> {
    pub(super) now: Time,
    /// The interval of the group that is being evaluated.
    pub(super) interval: SimDuration,
    pub(super) alerts: &'a mut Vec<Alert>,
    /// The indices in `alerts` of the alerts that started firing or resolved in this tick.
    pub(super) changed: Vec<usize>,
}

impl Alerting {
    pub(super) fn new(hold: SimDuration, keep: SimDuration, annotations: Vec<(String, Template)>) -> Alerting {
        Alerting { hold, keep, annotations: Annotations(annotations), ..Alerting::default() }
    }

    /// Turns the query `results` of the rule `name` into alerts, applying the rule's `labels`.
    pub(super) fn triggered(
        &mut self,
        (name, labels): (&str, &[(String, Template)]),
        results: &[Item],
        store: &mut Store,
        usage: &mut Usage,
    ) -> Result<Vec<Triggered>, EvaluationError> {
        self.triggered.clear();
        let mut triggered = Vec::new();
        let has_templates = !results.is_empty() && labels.iter().any(|(_, template)| !template.is_plain());
        for &result in results {
            let bits = if has_templates { result.value.to_bits() } else { 0 };
            let own = match self.labelled.get_or(result.identity, || None) {
                Some((known, own)) if *known == bits => *own,
                stale => {
                    let own = alert_labels(name, labels, result, store);
                    usage.add(0, store)?;
                    stale.insert((bits, own)).1
                }
            };
            if !self.triggered.insert(own, triggered.len()) {
                return Err(EvaluationError::DuplicateAlerts);
            }
            triggered.push(Triggered { labels: own, result });
        }
        Ok(triggered)
    }

    /// Updates the state of all alerts with the result of the preceding call to [`Alerting::triggered`].
    pub(super) fn update(&mut self, triggered: Vec<Triggered>, store: &Store, tick: &mut Tick<'_>) {
        if triggered.is_empty() && self.active.is_empty() {
            return;
        }
        let now = tick.now;
        let mut triggered = triggered.into_iter().map(Some).collect::<Vec<_>>();
        self.active.retain_mut(|active| {
            let alert = &mut tick.alerts[active.number];
            if let Some(Triggered { result, .. }) =
                self.triggered.get(active.labels).and_then(|at| triggered[at].take())
            {
                let key = |result: Item| (result.identity, result.value.to_bits());
                if key(result) != key(active.result) {
                    alert.annotations = expanded(&self.annotations.0, result, store);
                }
                (alert.value, active.result, active.over_since) = (result.value, result, None);
                return true;
            }
            let over_since = *active.over_since.get_or_insert(now);
            if alert.firing_since.is_some() && now.since(over_since) < self.keep {
                return true;
            }
            alert.ended = Some(now);
            tick.changed.extend(alert.firing_since.map(|_| active.number));
            false
        });
        self.begin(triggered.into_iter().flatten().collect(), store, tick);
        for active in &self.active {
            let alert = &mut tick.alerts[active.number];
            if alert.firing_since.is_none() && now.since(alert.pending_since) >= self.hold {
                alert.firing_since = Some(now);
                tick.changed.push(active.number);
            }
        }
    }

    /// Makes `new` alerts pending, in the order of their labels.
    fn begin(&mut self, mut new: Vec<Triggered>, store: &Store, tick: &mut Tick<'_>) {
        if new.is_empty() {
            return;
        }
        new.order_by(|a, b| store.symbols.compare(a.labels, b.labels));
        for Triggered { labels, result } in new {
            self.active.push(Active { number: tick.alerts.len(), labels, result, over_since: None, written: None });
            tick.alerts.push(Alert {
                labels: store.label_strings_of(labels),
                annotations: expanded(&self.annotations.0, result, store),
                value: result.value,
                pending_since: tick.now,
                firing_since: None,
                ended: None,
                interval: tick.interval,
            });
        }
        self.active.order_by(|a, b| store.symbols.compare(a.labels, b.labels));
    }

    /// Ends all alerts, as Prometheus does when a rule exceeds its limit.
    pub(super) fn clear(&mut self, tick: &mut Tick<'_>) {
        for Active { number, .. } in self.active.drain(..) {
            tick.alerts[number].ended = Some(tick.now);
            tick.changed.extend(tick.alerts[number].firing_since.map(|_| number));
        }
    }

    /// The `ALERTS` and `ALERTS_FOR_STATE` samples of the active alerts, which other rules can query.
    pub(super) fn written(&mut self, alerts: &[Alert], store: &mut Store) -> Vec<Item> {
        let symbols = &mut store.symbols;
        let intern =
            || ["alertstate", "pending", "firing", "ALERTS", "ALERTS_FOR_STATE"].map(|text| symbols.intern(text));
        let [state, pending, firing, alerts_metric, since] = *self.symbols.get_or_insert_with(intern);
        let mut written = Vec::with_capacity(2 * self.active.len());
        for active in &mut self.active {
            let alert = &alerts[active.number];
            let fires = alert.firing_since.is_some();
            active.written.take_if(|(fired, _)| *fired != fires);
            let (_, identity) = *active.written.get_or_insert_with(|| {
                (
                    fires,
                    symbols.with(active.labels.named(alerts_metric), &[(state, if fires { firing } else { pending })]),
                )
            });
            written.push(Item { identity, value: 1.0 });
            written
                .push(Item { identity: active.labels.named(since), value: alert.pending_since.as_secs_f64().floor() });
        }
        written
    }
}

/// The labels of the alert for a `result` of the rule `name`.
fn alert_labels(name: &str, labels: &[(String, Template)], result: Item, store: &mut Store) -> Identity {
    let words = template_labels(labels, result, store);
    let symbols = &mut store.symbols;
    let mut changes = Vec::new();
    for (label, template) in labels {
        changes.push((symbols.intern(label), symbols.intern(&template.expand(&words, result.value))));
    }
    changes.push((symbols.intern("alertname"), symbols.intern(name)));
    symbols.with(result.identity.unnamed(), &changes)
}

fn expanded(templates: &[(String, Template)], result: Item, store: &Store) -> BTreeMap<String, String> {
    let words = template_labels(templates, result, store);
    templates.iter().map(|(name, template)| (name.clone(), template.expand(&words, result.value))).collect()
}

/// Returns the labels of `result` as strings for template expansion, or an empty map if all `templates` are plain text.
fn template_labels(templates: &[(String, Template)], result: Item, store: &Store) -> BTreeMap<String, String> {
    let are_plain = templates.iter().all(|(_, template)| template.is_plain());
    if are_plain { BTreeMap::new() } else { store.label_strings_of(result.identity) }
}
