//! Tests the call rates reported for each caller and callee, and the series that shows how replications vary.

use std::path::Path;

use gameday_loader::text::Source;
use gameday_test_support::WrittenTables;

#[test]
fn the_call_graph_reports_the_rate_of_each_caller_and_callee() {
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
    let loaded = gameday_analysis::parse(&Source::new("graph.ron", text), Path::new("")).expect("a valid scenario");
    let results = gameday_analysis::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default()).results;
    let table = results.tables().iter().find(|table| table.name == "call_graph").expect("services call each other");
    let rate = |caller: &str, callee: &str| {
        let row = table.rows.iter().find(|row| row[1] == caller && row[2] == callee);
        let row = row.unwrap_or_else(|| panic!("{caller} calls {callee}: {:?}", table.rows));
        row[3].parse::<f64>().ok()
    };
    let near = |rate: Option<f64>, expected: f64| rate.is_some_and(|rate| (rate - expected).abs() < 0.2 * expected);
    assert!(near(rate("buyers", "shop"), 50.0), "{:?}", table.rows);
    assert!(near(rate("auditors", "bank"), 20.0), "{:?}", table.rows);
    // Each order makes two payments, and orders come from the buyers and half of the readers.
    assert!(near(rate("shop", "bank"), 110.0), "{:?}", table.rows);
    // Half of the readers place an order, and the other half search.
    assert!(near(rate("readers", "shop"), 5.0), "{:?}", table.rows);
    assert!(near(rate("shop", "stock"), 55.0) && near(rate("search", "stock"), 5.0), "{:?}", table.rows);
    let spread = results.series("spread").expect("five replications differ");
    let ordered = |at: usize| (0..5).map(|line| spread.groups[0].values[line][at]).collect::<Vec<_>>().is_sorted();
    assert!((0..spread.groups[0].t_s.len()).all(ordered));
}
