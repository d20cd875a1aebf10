//! The call graph: call rate and error rate for each caller and callee.

use std::collections::BTreeMap;

use language::layout::{Caller, Layout, Site};
use language::schema::Scenario;
use sim_core::results::Table;

use super::Replication;
use crate::measure::Calls;

/// Every caller and whom it calls, with calls a second and the share of them that failed; nothing if no
/// service calls another.
pub(super) fn table(layout: &Layout<'_>, replication: &Replication) -> Option<Table> {
    let mut edges: BTreeMap<Site, Calls> = BTreeMap::new();
    for (site, calls) in layout.sites.iter().zip(&replication.measure.sites) {
        edges.entry(*site).or_default().merge(calls);
    }
    if !edges.keys().any(|site| matches!(site.caller, Caller::Service(_) | Caller::Component(_))) {
        return None;
    }
    let seconds = replication.measure.measured(replication.end).as_secs_f64();
    let Scenario { services, workloads, components, .. } = layout.scenario;
    let row = |(Site { caller, callee }, calls): (Site, Calls)| {
        let (kind, caller) = match caller {
            Caller::Workload(id) => ("workload", workloads.get_index(usize::from(id.0))?.0),
            Caller::Service(id) => ("service", services.get_index(usize::from(id.0))?.0),
            Caller::Component(id) => ("component", components.get_index(usize::from(id.0))?.0),
            Caller::Probes => return None,
        };
        let number = |value: f64| if value.is_finite() { format!("{value:.4}") } else { String::new() };
        let rate = number(calls.begun as f64 / seconds);
        let failed = number(100.0 * calls.failed as f64 / calls.ended as f64);
        let callee = services.get_index(usize::from(callee.0))?.0.clone();
        Some(vec![kind.to_owned(), caller.clone(), callee, rate, failed])
    };
    let header = "caller_kind,caller,callee,calls_per_s,failed_pct";
    Some(Table::new("call_graph", header, edges.into_iter().filter_map(row).collect()))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use language::text::Source;

    #[test]
    fn every_caller_has_its_own_calls() {
        let text = r#"Scenario(
            name: "graph", duration: "20s", replications: 5,
            services: {
                "shop": (replicas: 1, endpoints: { "buy": [Call(to: "stock/reserve"), Branch([(weight: 1, steps: [Call(to: "bank/pay", times: 2)])])] }),
                "search": (replicas: 1, endpoints: { "find": [Call(to: "stock/look")] }),
                "stock": (replicas: 1, endpoints: { "reserve": [Work(Constant("1ms"))], "look": [Work(Constant("1ms"))] }),
                "bank": (replicas: 1, endpoints: { "pay": [Work(Constant("1ms"))] }),
            },
            workloads: {
                "buyers": (to: "shop/buy", rate: "50/s"),
                "auditors": (to: "bank/pay", rate: "20/s"),
                "readers": (mix: { "search/find": 1, "shop/buy": 1 }, rate: "10/s"),
            },
        )"#;
        let loaded = crate::parse(&Source::new("graph.ron", text), Path::new("")).expect("a valid scenario");
        let results = crate::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default()).results;
        let table = results.tables.iter().find(|table| table.name == "call_graph").expect("services call each other");
        let rate = |caller: &str, callee: &str| {
            let row = table.rows.iter().find(|row| row[1] == caller && row[2] == callee);
            let row = row.unwrap_or_else(|| panic!("{caller} calls {callee}: {:?}", table.rows));
            row[3].parse::<f64>().ok()
        };
        let near = |rate: Option<f64>, expected: f64| rate.is_some_and(|rate| (rate - expected).abs() < 0.2 * expected);
        assert!(near(rate("buyers", "shop"), 50.0), "{:?}", table.rows);
        assert!(near(rate("auditors", "bank"), 20.0), "{:?}", table.rows);
        // Two payments an order, and orders come from buyers and half of the readers.
        assert!(near(rate("shop", "bank"), 110.0), "{:?}", table.rows);
        // Half of the readers order, the others search.
        assert!(near(rate("readers", "shop"), 5.0), "{:?}", table.rows);
        assert!(near(rate("shop", "stock"), 55.0) && near(rate("search", "stock"), 5.0), "{:?}", table.rows);
        let spread = results.series("spread").expect("five replications differ");
        let ordered = |at: usize| (0..5).map(|line| spread.groups[0].values[line][at]).collect::<Vec<_>>().is_sorted();
        assert!((0..spread.groups[0].t_s.len()).all(ordered));
    }
}
