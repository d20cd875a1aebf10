//! Tests the import of autoscalers: HorizontalPodAutoscalers, KEDA and Knative.

use super::*;

fn hpa(spec: &str) -> Imported {
    let spec = format!(
        "spec: {{ scaleTargetRef: {{ kind: Deployment, name: api }}, minReplicas: 6, maxReplicas: 30, {spec} }}"
    );
    let hpa = object("autoscaling/v2", "HorizontalPodAutoscaler", "api", &spec);
    manifests(&[&deployment("api", "", "", REQUEST), &load_balancer(), &hpa])
}

fn custom(kind: &str, name: &str, target: &str) -> Imported {
    let key = kind.to_lowercase();
    hpa(&format!("metrics: [{{ type: {kind}, {key}: {{ metric: {{ name: {name} }}, target: {{ {target} }} }} }}]"))
}

fn scaled_object(name: &str, spec: &str) -> String {
    object("keda.sh/v1alpha1", "ScaledObject", name, &format!("spec: {{ scaleTargetRef: {{ name: {name} }}, {spec} }}"))
}

fn knative(annotations: &[&str], spec: &str, more: &str) -> Imported {
    let annotations: Vec<String> =
        annotations.iter().map(|annotation| format!("autoscaling.knative.dev/{annotation}")).collect();
    let template = format!(
        "template: {{ metadata: {{ annotations: {{ {} }} }}, spec: {{ containers: [{{ image: fn, {REQUEST} }}], {spec} }} }}",
        annotations.join(", ")
    );
    manifests(&[&object("serving.knative.dev/v1", "Service", "fn", &format!("spec: {{ {template}, {more} }}"))])
}

#[test]
fn an_hpa_scales_on_the_request_rate() {
    let imported = custom("Pods", "http_requests_per_second", "type: AverageValue, averageValue: 5");
    assert_complete(&imported);
    assert_has(&imported, "services.api.replicas=6");
    let replicas = |rate: &str| {
        let results = imported.run(&["duration=2min", rate, "workloads.customers.arrivals=Deterministic"]);
        metric(&results, "service", "api", "replicas.desired.max")
    };
    assert_eq!(replicas("workloads.customers.rate=10/s"), 6.0);
    assert!((10.0..=14.0).contains(&replicas("workloads.customers.rate=50/s")));
}

#[test]
fn hpa_custom_metrics_are_recognised_by_name_or_reported_as_unmodelled() {
    for (kind, name, target, expected) in [
        ("Pods", "http_requests_in_flight", "averageValue: 500m", "InFlight(average: 0.5)"),
        ("Object", "requests-per-second", "type: Value, value: 2k", r#"Object(signal: Rate(""), value: 2000)"#),
        ("External", "queue_messages_ready", "averageValue: 30", r#"External(signal: Waiting(""), average: 30)"#),
    ] {
        let imported = custom(kind, name, target);
        assert_has(&imported, &format!("services.api.autoscaler=Hpa(min: 6, max: 30, metrics: [{expected}])"));
        assert!(imported.text.lines().any(|line| line.contains(expected) && line.ends_with("// guess")));
    }
    for name in ["gpu_temperature", "http_request_duration_seconds", "packets-per-second", "oldest_message_age"] {
        let imported = custom("Pods", name, "averageValue: 5");
        assert_has(&imported, "services.api.replicas=6");
        assert_has(&imported, "services.api.autoscaler=None");
        assert_reports(&imported, "metrics[0]", "needs a source");
    }
}

#[test]
fn the_behaviour_of_an_hpa_is_imported() {
    let imported = hpa("behavior: { scaleUp: { tolerance: 50m, selectPolicy: Min }, scaleDown: {
        stabilizationWindowSeconds: 60, policies: [{ type: Pods, value: 1, periodSeconds: 30 }] } }");
    assert_complete(&imported);
    assert_has(&imported, r#"services.api.autoscaler.behavior.scale_up=(select: Min, tolerance: "5%")"#);
    let down = r#"(window: "1min", policies: [Pods(value: 1, period: "30s")])"#;
    assert_has(&imported, &format!("services.api.autoscaler.behavior.scale_down={down}"));
    assert_has(&hpa("behavior: {}"), r#"services.api.autoscaler=Hpa(min: 6, max: 30, cpu: "80%", behavior: ())"#);
}

#[test]
fn keda_scales_on_cpu_within_its_bounds() {
    let with =
        |spec: &str| manifests(&[&deployment("api", "", "", REQUEST), &load_balancer(), &scaled_object("api", spec)]);
    let cpu = "{ type: cpu, metricType: Utilization, metadata: { value: '60' } }";
    let imported = with(&format!("minReplicaCount: 4, maxReplicaCount: 20, triggers: [{cpu}]"));
    assert_complete(&imported);
    assert_has(&imported, "services.api.replicas=4");
    assert_has(&imported, r#"services.api.autoscaler=Hpa(min: 4, max: 20, cpu: "60%")"#);
    let query = "{ type: prometheus, metadata: { threshold: '100', query: 'sum(rate(http_requests_total[1m]))' } }";
    let mixed = with(&format!("triggers: [{query}, {{ type: cron, metadata: {{ desiredReplicas: '5' }} }}]"));
    assert_has(&mixed, r#"services.api.autoscaler.metrics=[External(signal: Rate(""), average: 100)]"#);
    assert_reports(&mixed, "triggers[0]", "keeps one pod");
    assert_reports(&mixed, "triggers[1]", "can be measured");
}

#[test]
fn keda_scales_a_consumer_on_the_backlog_of_its_queue() {
    let address = "env: [{ name: AMQP_URL, value: 'amqp://rabbitmq:5672' }]";
    let trigger = "{ type: rabbitmq, metadata: { queueName: tasks, mode: QueueLength, value: '2' } }";
    let imported = manifests(&[
        &deployment("api", "", "", address),
        &load_balancer(),
        &deployment("worker", "", "", address),
        &deployment("rabbitmq", "", "", "").replace("example/rabbitmq:1", "rabbitmq:3"),
        &object("v1", "Service", "rabbitmq", "spec: { selector: { app: rabbitmq }, ports: [{ port: 5672 }] }"),
        &scaled_object(
            "worker",
            &format!("maxReplicaCount: 8, pollingInterval: 5, cooldownPeriod: 30, triggers: [{trigger}]"),
        ),
    ]);
    assert_eq!(imported.draft.omissions().len(), 1, "{}", imported.text);
    assert_reports(&imported, "containers[rabbitmq]", "no volume for its data");
    for setting in ["min=0", "max=8", "average=2", "polling=5s", "cooldown=30s"] {
        assert_has(&imported, &format!("services.worker.autoscaler.{setting}"));
    }
    let slow = [r#"services.worker.endpoints.request=[Sleep("2s")]"#, "duration=2min"];
    assert_eq!(metric(&imported.run(&slow), "service", "worker", "replicas.desired.max"), 8.0);
}

#[test]
fn a_knative_service_scales_on_concurrency_and_holds_requests_at_zero() {
    let imported = knative(&["maxScale: '4'", "window: 10s"], "containerConcurrency: 1, timeoutSeconds: 30", "");
    assert_complete(&imported);
    assert_has(&imported, r#"services.fn.autoscaler=Kpa(min: 0, max: 4, target: 1, stable_window: "10s")"#);
    assert_has(&imported, r#"services.fn.proxy=(maxconn: 1, queue_timeout: "30s", hold: true)"#);
    let results = imported.run(&[
        r#"services.fn.endpoints.request=[Sleep("1s")]"#,
        r#"workloads.customers.rate=Steps([("0s", "0/s"), ("2min", "3/s")])"#,
        "duration=3min",
    ]);
    assert_eq!((metric(&results, "service", "fn", "replicas.desired.max"), error_rate(&results)), (4.0, 0.0));
    assert!(metric(&results, "workload", "customers", "latency.p99") > 5_000.0, "the first request waits for a pod");
    assert_eq!(error_rate(&imported.run(&[r#"services.fn.endpoints.request=[Sleep("31s")]"#, "duration=1min"])), 1.0);
}

#[test]
fn the_hpa_class_of_knative_never_scales_to_zero() {
    let imported = knative(&["class: hpa.autoscaling.knative.dev", "metric: cpu", "target: '70'"], "", "");
    assert_complete(&imported);
    assert_has(&imported, r#"services.fn.autoscaler=Hpa(min: 1, max: 1000, cpu: "70%")"#);
    let rps = knative(&["metric: rps", "target: '100'", "min-scale: '2'"], "", "");
    assert_has(&rps, r#"services.fn.autoscaler=Hpa(min: 2, max: 1000, metrics: [Requests(average: "70/s")])"#);
    assert_reports(&rps, "metric", "stands in");
}

#[test]
fn knative_splits_traffic_among_revisions() {
    let imported =
        knative(&[], "", "traffic: [{ revisionName: fn-1, percent: 90 }, { latestRevision: true, percent: 10 }]");
    let results = imported.run(&["services.fn.error_rate=100%", "workloads.customers.rate=100/s"]);
    assert!((0.08..0.12).contains(&error_rate(&results)), "{}", imported.text);
    assert_reports(&imported, "traffic[0]", "like the latest");
}

#[test]
fn keda_trigger_measures_the_store_that_matches_its_trigger_type() {
    let queue = |trigger: &str, more: &str| {
        let stores = "{ name: KAFKA_BROKERS, value: 'kafka.example.com:9092' },
            { name: REDIS_URL, value: 'redis://jobs.example.com' }";
        let spec = format!("spec: {{ scaleTargetRef: {{ name: worker }}, triggers: [{{ type: {trigger} }}] }}");
        let worker = deployment("worker", "", "", &format!("env: [{stores}, {more}]"));
        let imported = manifests(&[&worker, &object("keda.sh/v1alpha1", "ScaledObject", "worker", &spec)]);
        imported.load(&[]);
        let mut values = imported.draft.values().into_iter();
        let queue = values.find(|value| value.path.contains("autoscaler") && value.path.ends_with("queue")).unwrap();
        (queue.value.trim_matches('"').to_owned(), queue.is_guess())
    };
    assert_eq!(queue("redis", ""), ("jobs-worker".to_owned(), false));
    assert_eq!(queue("kafka", ""), ("kafka-worker".to_owned(), false));
    assert_eq!(queue("rabbitmq", ""), (String::new(), true));
    assert!(queue("redis", "{ name: OTHER_URL, value: 'redis://other.example.com' }").1);
}

#[test]
fn a_redis_stream_backlog_adds_pods_only_with_a_lag_count() {
    let address = "env: [{ name: QUEUE_URL, value: 'redis://redis:6379' }]";
    let most_pods = |kind: &str, target: &str| {
        let trigger = format!("{{ type: {kind}, metadata: {{ stream: jobs, consumerGroup: g, {target}: '10' }} }}");
        let imported = manifests(&[
            &deployment("api", "", "", address),
            &load_balancer(),
            &deployment("worker", "", "", address),
            &deployment("redis", "", "", "").replace("example/redis:1", "redis:7"),
            &object("v1", "Service", "redis", "spec: { selector: { app: redis }, ports: [{ port: 6379 }] }"),
            &scaled_object("worker", &format!("minReplicaCount: 1, maxReplicaCount: 8, triggers: [{trigger}]")),
        ]);
        let slow = [r#"services.worker.endpoints.request=[Sleep("2s")]"#, "duration=3min"];
        metric(&imported.run(&slow), "service", "worker", "replicas.desired.max")
    };
    assert_eq!(most_pods("redis-streams", "lagCount"), 8.0);
    assert_eq!(most_pods("redis-cluster-streams", "lagCount"), 8.0);
    assert_eq!(most_pods("redis-streams", "pendingEntriesCount"), 1.0);
}
