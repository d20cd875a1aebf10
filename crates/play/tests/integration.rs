//! Tests how interactive sessions show requests that hang, and how they continue after an action.

use gameday_play::{Command, List, Session};
use gameday_test_support::incident_scenarios::path;
use serde_json::Value;

#[test]
fn a_session_counts_a_hanging_request_as_late_once_it_exceeds_the_latency_threshold() {
    let view = |stops: &[f64]| {
        let mut session = Session::open(&path("zone.ron"), &[]).unwrap();
        for seconds in stops {
            session.apply(Command::GoTo(*seconds), &|| false).unwrap();
        }
        session.view(&Value::Null)
    };
    let number = |of: &Value, key: &str| of[key].as_f64().unwrap();
    let direct = view(&[150.0]);
    let moment = &direct["moment"];
    let link = moment["links"].as_array().unwrap().iter().find(|link| link["from"] == "workloads.customers").unwrap();
    // A third of the replicas of both `web` and `orders` are lost, so 1 - (2/3)² = 5/9 of the requests hang.
    assert!((0.35..0.75).contains(&(number(link, "failed") / number(link, "ended"))), "{link}");
    let bad: f64 = moment["setbacks"].as_array().unwrap().iter().map(|cause| number(cause, "rate")).sum();
    assert!((bad - number(link, "late")).abs() < 1e-9, "{moment}");
    let samples = direct["charts"][0].as_array().unwrap();
    assert!(samples[..120].iter().all(|sample| number(sample, "late") < 10.0));
    assert!(samples[121..].iter().all(|sample| number(sample, "late") > 20.0), "{samples:?}");
    assert_eq!(view(&[125.3, 140.0, 130.0, 150.0])["charts"], direct["charts"]);
}

#[test]
fn a_session_shows_no_failed_or_overdue_requests_for_a_system_that_is_slow_by_design() {
    let slow = r#"services.orders.endpoints.request=[Sleep("3s")]"#;
    let mut session = Session::open(&path("zone.ron"), &[slow, "expect=[]", "faults=[]"].map(str::to_owned)).unwrap();
    session.apply(Command::GoTo(60.0), &|| false).unwrap();
    let moment = &session.view(&Value::Null)["moment"];
    let links = moment["links"].as_array().unwrap();
    assert!(links.iter().all(|link| link["failed"] == 0.0 && link["ended"].as_f64() > Some(40.0)), "{moment}");
    assert!(moment["setbacks"] == serde_json::json!([]) && moment["overdue"] == serde_json::json!([]), "{moment}");
}

#[test]
fn a_session_that_yields_shows_a_time_only_after_all_its_events() {
    // 100,000 clients reconnect at the last instant of this run.
    let digest = |yields: bool| {
        let mut session = Session::open("reconnect-storm", &["duration=125s".to_owned()]).unwrap();
        session.apply(Command::GoTo(125.0), &|| yields).unwrap();
        while session.view(&Value::Null)["moment"].is_null() {
            session.apply(Command::Advance(0.0), &|| yields).unwrap();
        }
        session.view(&Value::Null)["moment"]["digest"].as_str().unwrap().to_owned()
    };

    assert_eq!(digest(true), digest(false));
}

fn act(fields: &str) -> Command {
    let list = if fields.starts_with("do:") { List::Actions } else { List::Faults };
    Command::Act { list, name: "added".to_owned(), fields: fields.to_owned() }
}

/// Takes the action at the current time, and returns whether the simulation has kept the first half of its past.
fn resumes(session: &mut Session, fields: &str) -> bool {
    session.apply(act(fields), &|| true).unwrap();
    let view = session.view(&Value::Null);
    view["replayed"].as_f64().zip(view["of"].as_f64()).is_none_or(|(replayed, of)| replayed > of / 2.0)
}

#[test]
#[ignore = "long suite: commands"]
fn an_action_that_continues_from_a_checkpoint_shows_what_a_run_from_the_start_does() {
    let files = ["zone", "causes", "etcd-disk", "recreate", "shared-cache", "hedged-payment", "stateful-set"];
    for file in files.map(|name| path(&format!("{name}.ron"))).into_iter().chain(["alerts-that-sleep".to_owned()]) {
        let open = |takes_shortcuts| Session::open(&file, &[]).unwrap().with_shortcuts(takes_shortcuts);
        let mut sessions = [open(true), open(false)];
        let plan = sessions[0].view(&Value::Null)["plan"].clone();
        let name = |kind| &plan["parts"].as_array().unwrap().iter().find(|part| part["kind"] == kind).unwrap()["name"];
        let (service, workload, end) = (name("service"), name("workload"), plan["duration"].as_f64().unwrap());
        let target = format!("target: (service: {service}, count: 1)");
        let workers = format!("services.{}.workers=2", service.as_str().unwrap());
        // Whole multiples of five seconds coincide with probes and samples, and some actions with each other.
        for (share, fields) in [
            (0.4, format!("what: Crash, {target}")),
            (0.4, format!("what: Errors(\"50%\"), status: 503, lasts: \"9s\", {target}")),
            (0.6, format!("do: Load(workload: {workload}, to: \"150%\"), takes: Exponential(mean: \"2s\")")),
            (0.5, format!("do: Set(values: [{workers:?}])")),
            (0.7, format!("do: Scale(service: {service}, to: 4)")),
        ] {
            let at = (share * end / 5.0).round() * 5.0;
            let results = sessions.each_mut().map(|session| {
                session.apply(Command::GoTo(at), &|| false).unwrap();
                let has_resumed = resumes(session, &fields);
                session.apply(Command::GoTo(at + 5.0), &|| false).unwrap();
                (has_resumed, session.view(&Value::Null), session.incidents())
            });
            assert_eq!([results[0].0, results[1].0], [true, false], "{file}: {fields}");
            assert!(results[0].1 == results[1].1 && results[0].2 == results[1].2, "{file}: {fields}");
        }
        let [resumed, whole] = sessions.map(|mut session| {
            session.apply(Command::GoTo(end), &|| false).unwrap();
            (session.view(&Value::Null), session.incidents())
        });
        assert!(whole.0["moment"]["digest"].is_string() && resumed == whole, "{file}");
    }
}

#[test]
fn an_action_that_would_alter_earlier_events_starts_again() {
    let mut session = Session::open(&path("zone.ron"), &["faults=[]".to_owned()]).unwrap();
    for (fields, is_expected) in [
        // Only now does the control plane have to watch the nodes.
        ("what: LoseZone, lasts: \"9s\"", false),
        ("what: LoseZone, lasts: \"9s\"", true),
        ("do: Scale(service: \"web\", to: 4)", true),
        // The fault takes the index of the action.
        ("what: Crash", false),
    ] {
        session.apply(Command::GoTo(100.0), &|| false).unwrap();
        assert_eq!(resumes(&mut session, fields), is_expected, "{fields}");
    }
}

#[test]
fn every_kind_of_fault_and_action_gives_the_digest_of_a_run_from_the_start() {
    let pod = "target: (service: \"orders\", count: 1)";
    let link = "from: (service: \"web\"), target: (service: \"orders\")";
    let on_pod = ["DeletePods", "Pause", "Slow(3.0)", "CpuStress(\"80%\")", "DiskStress(3.0)", "LoseNodes", "Drain"];
    let on_link = [
        "Partition",
        "Latency(delay: \"50ms\")",
        "Loss(share: \"10%\")",
        "ExpiredCertificate()",
        "Duplication(\"9%\")",
    ];
    let actions = [
        "Throttle(workload: \"customers\", to: \"9/s\")",
        "End(\"LoseZone\")",
        "Set(values: [\"services.orders.balancer=PowerOfChoices\"])",
        r#"Set(values: ["workloads.customers.policies[0]=Timeout(\"40ms\")"])"#,
    ];
    let faults =
        [on_pod.map(|what| format!("{what}, {pod}")).to_vec(), on_link.map(|what| format!("{what}, {link}")).to_vec()];
    let faults = faults.concat().into_iter().map(|fault| format!("what: {fault}"));
    let overrides =
        ["workloads.customers.rate=10/s", "workloads.customers.policies=[Timeout(\"1s\")]"].map(String::from);
    for fields in faults.chain(actions.map(|action| format!("do: {action}"))) {
        let [resumed, whole] = [true, false].map(|takes_shortcuts| {
            let mut session = Session::open(&path("zone.ron"), &overrides).unwrap().with_shortcuts(takes_shortcuts);
            session.apply(Command::GoTo(150.0), &|| false).unwrap();
            assert_eq!(resumes(&mut session, &fields), takes_shortcuts, "{fields}");
            session.apply(Command::GoTo(300.0), &|| false).unwrap();
            (session.view(&Value::Null), session.incidents())
        });
        assert!(whole.0["moment"]["digest"].is_string() && resumed == whole, "{fields}");
    }
}

#[test]
fn an_action_starts_again_if_an_operator_waits_for_an_alert_because_that_can_add_a_control_run() {
    let waiting = r#"actions=[(do: Scale(service: "shop", to: 9), when: On(fact: Alert("ErrorRatio")))]"#;
    let mut session =
        Session::open("alerts-that-sleep", &[waiting, "faults=[]", "expect=[]"].map(String::from)).unwrap();
    session.apply(Command::GoTo(400.0), &|| false).unwrap();
    assert!(!resumes(&mut session, r#"do: Load(workload: "customers", to: "50%")"#));
}
