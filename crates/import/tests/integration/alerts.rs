//! Tests that alerting rules and SLOs in the imported files are included in the scenario.

use crate::support::fixtures::alerts::{BUNDLE, outcomes};
use crate::support::{Imported, import};

const SHOP: &str = "
apiVersion: apps/v1
kind: Deployment
metadata: { name: shop }
spec:
  selector: { matchLabels: { app: shop } }
  template: { metadata: { labels: { app: shop } }, spec: { containers: [{ name: shop, image: shop }] } }
";

/// Runs the imported scenario with a 50% error fault on `shop`, and returns the outcome of each alert.
fn in_outage(imported: &Imported) -> Vec<String> {
    let fault = r#"faults=[(what: Errors("50%"), target: (service: "shop"), when: At("1min"))]"#;
    outcomes(&imported.run(&["duration=2min", fault]))
}

#[test]
fn import_embeds_only_the_alert_rules_from_mixed_manifests() {
    let imported = import(&[("rendered", &format!("{BUNDLE}{SHOP}"))]);
    let mut outcomes = in_outage(&imported);
    outcomes.sort();
    assert_eq!(outcomes, ["Down silent", "Errors fired"]);
    assert!(!imported.text.contains("hunter2") && !imported.text.contains("panels"), "{}", imported.text);
    assert_eq!(imported.omission("groups"), None);
}

#[test]
fn invalid_rules_are_reported_and_the_others_are_kept() {
    let imported = import(&[("all.yaml", &format!("{}{SHOP}", BUNDLE.replace("$value", "$valeu")))]);
    assert_eq!(imported.load(&[]).inputs.alerts(), ["Down"]);
    assert_eq!(imported.omission("spec.groups").unwrap().location.line(), 15);
    assert!(imported.text.contains("line 23: Errors: summary: undefined template variable"), "{}", imported.text);
}

#[test]
fn slo_specifications_become_burn_rate_alerts() {
    let sloth = r#"
version: prometheus/v1
service: shop
slos:
- name: availability
  objective: 99.9
  sli:
    events:
      error_query: sum(rate(http_requests_total{job="shop",code=~"5.."}[{{.window}}]))
      total_query: sum(rate(http_requests_total{job="shop"}[{{ .window }}]))
  alerting: { name: ShopBurn, page_alert: { labels: { severity: page } }, ticket_alert: { disable: true } }
- { name: latency, objective: 99, sli: { plugin: { id: latency } } }
"#;
    let open_slo = r#"
apiVersion: openslo/v1
kind: SLO
metadata: { name: buying }
spec:
  service: shop
  indicator:
    spec:
      ratioMetric:
        counter: true
        good: { metricSource: { type: Prometheus, spec: { query: 'sum(http_requests_total{code="200"})' } } }
        total: { metricSource: { type: Prometheus, spec: { query: http_requests_total } } }
  timeWindow: [{ duration: 28d, isRolling: true }]
  objectives: [{ target: 0.9 }]
"#;
    let imported = import(&[("shop.yaml", SHOP), ("sloth.yaml", sloth), ("openslo.yaml", open_slo)]);
    // A quarter of the run's requests fail. With a 90% SLO, that is a burn rate of 2.5, so the paging alert, which
    // needs 5.6, stays silent.
    let expected = [
        "ShopBurn fired it fired before the run had the 6h of history that it needs",
        "buying silent it needs 6h of history, so the run must last at least 6h",
        "buying fired it fired before the run had the 3d of history that it needs",
    ];
    assert_eq!(in_outage(&imported), expected);
    let of_slos = imported.draft.omissions().iter().filter(|omission| omission.location.file() != "shop.yaml");
    assert_eq!(of_slos.map(|omission| &*omission.field).collect::<Vec<_>>(), ["slos[latency]"]);
}
