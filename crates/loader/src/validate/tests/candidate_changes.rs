//! Tests that the candidate changes of `advise` give valid scenarios.

use std::path::Path;

use crate::text::Source;

const SHOP: &str = r#"Scenario(
    name: "shop", duration: "1min",
    services: {
        "my shop": (workers: None, endpoints: { "buy": [
            Branch([(weight: 1, steps: [Call(to: "stock/reserve", policies: [Retry(attempts: 3), Timeout("250ms")])])]),
        ] }),
        "stock": (replicas: 2, balancer: LeastConnections(), endpoints: { "reserve": [Work("5ms")] }),
    },
    workloads: { "crowd": (to: "my shop/buy", rate: "700/s") },
)"#;

#[test]
fn candidate_changes_from_each_section_produce_valid_scenarios() {
    insta::assert_snapshot!(list_changes(SHOP), @r#"
    limit my shop to 100 concurrent requests per replica: services."my shop".workers=100
    scale my shop to 2 replicas: services."my shop".replicas=2
    disable retries on calls from my shop to stock: services."my shop".endpoints.buy[0][0].steps[0].policies[0].attempts=1
    retry only once on calls from my shop to stock: services."my shop".endpoints.buy[0][0].steps[0].policies[0].attempts=2
    raise the initial retry backoff to 1s on calls from my shop to stock: services."my shop".endpoints.buy[0][0].steps[0].policies[0].first="1s"
    raise the initial retry backoff to 10s on calls from my shop to stock: services."my shop".endpoints.buy[0][0].steps[0].policies[0].first="10s"
    retry on another replica on calls from my shop to stock: services."my shop".endpoints.buy[0][0].steps[0].policies[0].elsewhere=true
    propagate the timeout as a deadline on calls from my shop to stock: services."my shop".endpoints.buy[0][0].steps[0].policies[1]=Deadline("250ms")
    set the timeout to 125ms on calls from my shop to stock: services."my shop".endpoints.buy[0][0].steps[0].policies[1]=Timeout("125ms")
    set the timeout to 500ms on calls from my shop to stock: services."my shop".endpoints.buy[0][0].steps[0].policies[1]=Timeout("500ms")
    add a circuit breaker on calls from my shop to stock: services."my shop".endpoints.buy[0][0].steps[0].policies=[CircuitBreaker(wait: "10s"), Retry(), Timeout("250ms")]
    limit the queue of stock to 20: services.stock.queue=20
    limit the queue of stock to 100: services.stock.queue=100
    make the queue of stock LIFO (newest request first): services.stock.discipline=Lifo
    add CoDel load shedding to stock: services.stock.shedding=CoDel()
    eject failing replicas of stock for 10s: services.stock.health=(max_fails: 3)
    scale stock to 3 replicas: services.stock.replicas=3
    autoscale stock up to 4 replicas: services.stock.autoscaler=Hpa(min: 2, max: 4, cpu: "70%")
    use power-of-two-choices load balancing for stock: services.stock.balancer=PowerOfChoices()
    use peak EWMA load balancing for stock: services.stock.balancer=PeakEwma()
    retry once for crowd: workloads.crowd.policies=[Retry(attempts: 2)]
    add a timeout of 1s for crowd: workloads.crowd.policies=[Timeout("1s")]
    "#);
}

#[test]
fn candidate_changes_include_rate_limit_raft_store_and_api_server_settings() {
    let text = r#"Scenario(
        name: "limits", duration: "1min",
        cluster: (api: (dns: ())),
        components: { "config": Store() },
        services: { "app": (workers: None, endpoints: { "get": [Use(of: "config")] }) },
        workloads: {
            "many": (to: "app/get", rate: "70/s", policies: [RateLimit(by: TokenBucket(rate: "50/s"))]),
            "few": (to: "app/get", rate: "7/s", policies: [RateLimit(by: SlidingWindow(limit: 5, window: "1s"))]),
        },
    )"#;
    insta::assert_snapshot!(list_changes(text), @r#"
    limit app to 100 concurrent requests per replica: services.app.workers=100
    scale app to 2 replicas: services.app.replicas=2
    add a readiness probe for app: services.app.probes.readiness=(period: "5s")
    add a 6s preStop hook for app: services.app.pod.termination.pre_stop=6s
    5 members for config: components.config.group.members=5
    a timeout of 1s for config: components.config.timeout="1s"
    a lease of 20s for config: components.config.lease="20s"
    an election timeout of 300ms to 600ms for config: components.config.group.raft.election_timeout=("300ms", "600ms")
    set the rate limit to 25/s for many: workloads.many.policies[0].by.rate="25/s"
    set the rate limit to 100/s for many: workloads.many.policies[0].by.rate="100/s"
    set the rate limit to 2 per 1s for few: workloads.few.policies[0].by.limit=2
    set the rate limit to 10 per 1s for few: workloads.few.policies[0].by.limit=10
    run 9 API servers in the control plane: cluster.api.servers=9
    keep all records in memory in cluster DNS: cluster.api.dns=None
    "#);
}

/// Lists the candidate changes of a scenario, and checks that each gives a valid scenario when applied.
fn list_changes(text: &str) -> String {
    let source = Source::new("shop.ron", text);
    let scenario = crate::parse(&source, Path::new("")).unwrap().scenario;
    let mut output = String::new();
    for change in scenario.candidate_changes() {
        let set = format!("{}={}", change.path, change.value);
        crate::parse(&source.set(&set).unwrap(), Path::new("")).unwrap_or_else(|error| panic!("{set}: {error:?}"));
        output += &format!("{}: {set}\n", change.about);
    }
    output
}
