//! Tests the import of release strategies from Argo Rollouts, Flagger and OpenShift.

use super::*;

/// A readiness probe. Without one, a pod gets requests while it starts, so even a good version fails its analysis.
const READY: &str = "readinessProbe: { tcpSocket: { port: 80 }, periodSeconds: 1 }";
const SUCCESS: &str = r#"sum(rate(requests_total{code!~"5.."}[1m])) / sum(rate(requests_total[1m]))"#;
const BACKGROUND: &str =
    "canary: { analysis: { templates: [{ templateName: checks }], args: [{ name: goal, value: '0.99' }] },
    steps: [{ setWeight: 20 }, { pause: { duration: 1m } }] }";

fn rollout(strategy: &str) -> String {
    let spec = format!("spec: {{ replicas: 5, {}, strategy: {{ {strategy} }} }}", template("api", "", READY));
    object("argoproj.io/v1alpha1", "Rollout", "api", &spec)
}

fn analysis(query: &str, settings: &str) -> String {
    let metric = format!("{{ name: check, provider: {{ prometheus: {{ query: '{query}' }} }}, {settings} }}");
    object("argoproj.io/v1alpha1", "AnalysisTemplate", "checks", &format!("spec: {{ metrics: [{metric}] }}"))
}

fn canary(analysis: &str) -> Imported {
    let spec = format!(
        "spec: {{ targetRef: {{ kind: Deployment, name: api }}, service: {{ port: 80 }}, analysis: {{ {analysis} }} }}"
    );
    manifests(&[&deployment("api", "replicas: 2", "", READY), &object("flagger.app/v1beta1", "Canary", "api", &spec)])
}

/// Whether a version with this error rate is rolled back.
fn rolls_back(imported: &Imported, error_rate: &str) -> bool {
    let release =
        format!(r#"releases=[(service: "api", when: At("1s"), version: (name: "v2", error_rate: "{error_rate}"))]"#);
    metric(&imported.run(&[&release, "duration=2min"]), "release", "api v2", "rolled_back") == 1.0
}

#[test]
fn a_background_analysis_rolls_a_bad_version_back() {
    let template =
        analysis(SUCCESS, "interval: 20s, successCondition: 'len(result) == 0 || result[0] >= {{ args.goal }}'");
    let imported = manifests(&[&rollout(BACKGROUND), &template, &load_balancer()]);
    assert_complete(&imported);
    assert_eq!(["30%", "0%"].map(|rate| rolls_back(&imported, rate)), [true, false]);
    let without = manifests(&[&rollout(BACKGROUND), &load_balancer()]);
    assert_reports(&without, "analysis.templates[0]", "never rolls a release back");
    assert!(!rolls_back(&without, "30%"));
}

#[test]
fn analysis_queries_are_imported_as_error_rate_or_latency_checks() {
    let errors = SUCCESS.replace("!~", "=~");
    let latency = "histogram_quantile(0.95, sum(rate(request_duration_milliseconds_bucket[1m])) by (le))";
    let step = rollout("canary: { steps: [{ analysis: { templates: [{ templateName: checks }] } }] }");
    for (query, condition, check) in [
        (errors.as_str(), "failureCondition: 'result[0] > 0.05'", r#"ErrorRate(max: "5%")"#),
        (&format!("100 * {SUCCESS}"), "successCondition: result >= 99.5", r#"ErrorRate(max: "0.5%")"#),
        (latency, "successCondition: 'result[0] < 300'", r#"Latency(percentile: "95%", max: "300ms")"#),
    ] {
        let imported = manifests(&[&step, &analysis(query, &format!("{condition}, count: 3, failureLimit: 1"))]);
        assert_complete(&imported);
        let settings = format!("checks: [{check}], count: 3, failure_limit: 1, min_requests: 1");
        assert_has(&imported, &format!("services.api.rollout.steps=[Analysis({settings})]"));
    }
    let unknown = manifests(&[&step, &analysis("sum(orders_total)", "successCondition: result > 5")]);
    assert_has(&unknown, "services.api.rollout.steps=[]");
    assert_reports(&unknown, "metrics[check]", "only thresholds");
}

#[test]
fn blue_green_rollout_uses_the_pod_template_of_its_workload_ref() {
    let spec = "spec: { replicas: 4, workloadRef: { apiVersion: apps/v1, kind: Deployment, name: api },
        strategy: { blueGreen: { activeService: api, previewReplicaCount: 1, scaleDownDelaySeconds: 60,
            postPromotionAnalysis: { templates: [{ templateName: checks }] } } } }";
    let imported = manifests(&[
        &deployment("api", "replicas: 0", "", &format!("{REQUEST}, {READY}")),
        &object("argoproj.io/v1alpha1", "Rollout", "api", spec),
        &analysis(SUCCESS, "interval: 10s, count: 3, successCondition: result > 0.95"),
        &load_balancer(),
    ]);
    assert_complete(&imported);
    assert_eq!(imported.load(&[]).scenario.services.len(), 1);
    for setting in ["replicas=4", "pod.cpu=500m", "rollout.preview_replicas=1", "rollout.scale_down_delay=1min"] {
        assert_has(&imported, &format!("services.api.{setting}"));
    }
    assert!(rolls_back(&imported, "30%"));
}

#[test]
fn every_kind_of_flagger_analysis_loads() {
    let rate = "interval: 10s, metrics: [{ name: request-success-rate, thresholdRange: { min: 99 } }]";
    let weighted = canary(&format!("{rate}, stepWeight: 20, maxWeight: 60, stepWeightPromotion: 50"));
    assert_complete(&weighted);
    assert!(rolls_back(&weighted, "30%"));
    assert_has(&canary(&format!("{rate}, iterations: 5")), "services.api.rollout.mirror=true");
    let matched = canary(&format!("{rate}, iterations: 5, match: [{{ headers: {{ beta: {{ exact: 'on' }} }} }}]"));
    assert_has(&matched, "services.api.rollout.matching=10%");
    let custom = canary("stepWeight: 50, interval: 1s, metrics: [{ name: orders, templateRef: { name: orders } }]");
    assert_reports(&custom, "metrics[orders]", "not evaluated");
    assert!(!rolls_back(&custom, "30%"));
}

#[test]
fn openshift_deployment_config_is_imported_with_its_rollout_strategy() {
    let strategy =
        "strategy: { type: Rolling, rollingParams: { maxSurge: 1, maxUnavailable: 0, timeoutSeconds: 120 } }";
    let spec = format!("spec: {{ replicas: 3, {strategy}, {} }}", template("api", "", ""));
    let spec = spec.replace("{ matchLabels: { app: api } }", "{ app: api }");
    let imported = manifests(&[&object("apps.openshift.io/v1", "DeploymentConfig", "api", &spec)]);
    assert_complete(&imported);
    assert_has(
        &imported,
        r#"services.api.rollout=Rolling(max_surge: 1, max_unavailable: 0, progress_deadline: "2min")"#,
    );
}
