//! Tests that the importer reports NetworkPolicies and Istio policies that block a call or an entry point.

use super::*;

const DNS: &str = "{ to: [{ namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: kube-system } } }], \
                   ports: [{ port: 53, protocol: UDP }] }";

/// [`SHOP`] with a NetworkPolicy for the pods of `app`.
fn with_policy(app: &str, spec: &str) -> String {
    let spec = format!("spec: {{ podSelector: {{ matchLabels: {{ app: {app} }} }}, {spec} }}");
    shop(&[], &[&object("networking.k8s.io/v1", "NetworkPolicy", "own, namespace: shop", &spec)])
}

fn pods(app: &str) -> String {
    format!("{{ podSelector: {{ matchLabels: {{ app: {app} }} }} }}")
}

#[test]
fn an_ingress_rule_must_admit_the_caller_on_the_port_of_the_pod() {
    let api = |peer: &str, port: &str| with_policy("api", &format!("ingress: [{{ from: [{peer}], ports: [{port}] }}]"));
    assert_correct(&api(&pods("web"), "{ port: 8080 }"));
    assert_correct(&api("{ namespaceSelector: {} }", "{ port: 8000, endPort: 9000 }"));
    for blocked in [
        api(&pods("frontend"), ""),
        api(&pods("web"), "{ port: 8000 }"),
        api(&pods("web"), "{ port: 8080, protocol: UDP }"),
        api("{ namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: other } } }", ""),
    ] {
        assert_mistake(&blocked, "NetworkPolicy", "it blocks the calls of web to api");
    }
    let unknown = api("{ namespaceSelector: { matchLabels: { team: shop } } }", "");
    assert_correct(&unknown);
    assert_reports(&manifests(&[&unknown]), "ingress", "may block");
}

#[test]
fn default_deny_network_policy_is_reported_unless_another_policy_allows_the_calls() {
    let deny = |name: &str| object("networking.k8s.io/v1", "NetworkPolicy", name, "spec: { podSelector: {} }");
    let all = "the calls of api to db, the calls of web to api and the requests of the Ingress shop to web";
    assert_mistake(&shop(&[], &[&deny("deny, namespace: shop")]), "NetworkPolicy", all);
    assert_correct(&shop(&[], &[&deny("deny, namespace: other")]));
    let allow = object("networking.k8s.io/v1", "NetworkPolicy", "allow", "spec: { podSelector: {}, ingress: [{}] }");
    assert_correct(&shop(&[], &[&deny("deny, namespace: shop"), &allow]));
}

#[test]
fn network_policy_that_blocks_the_ingress_controller_is_reported() {
    let web = |peer: &str| with_policy("web", &format!("ingress: [{{ from: [{peer}], ports: [{{ port: http }}] }}]"));
    assert_correct(&web("{ namespaceSelector: { matchLabels: { name: traefik } } }"));
    assert_mistake(&web(&pods("traefik")), "NetworkPolicy", "the requests of the Ingress shop to web");
    let route = object("route.openshift.io/v1", "Route", "www, namespace: shop", "spec: { to: { name: web } }");
    let only_neighbours = format!("{}\n---\n{route}", web("{ podSelector: {} }"));
    assert_mistake(&only_neighbours, "NetworkPolicy", "the requests of the Route www to web");
}

#[test]
fn egress_rules_must_allow_the_call_and_dns() {
    let api = |rules: &str| with_policy("api", &format!("policyTypes: [Egress], egress: [{rules}]"));
    let database = format!("{{ to: [{}] }}", pods("db"));
    assert_correct(&api(&format!("{database}, {DNS}")));
    assert_mistake(&api(DNS), "NetworkPolicy", "it blocks the calls of api to db");
    let managed = api(&format!("{database}, {DNS}")).replace("//db/", "//shop.db.example.com/");
    assert_mistake(&managed, "NetworkPolicy", "it blocks the calls of api to");
    assert_mistake(&api(&database), "NetworkPolicy", "no DNS queries");
    assert_mistake(&api(&format!("{database}, {{ ports: [{{ port: 53 }}] }}")), "NetworkPolicy", "no DNS queries");
    let addresses = |block: &str| api(&format!("{database}, {{ to: [{{ ipBlock: {{ cidr: {block} }} }}] }}"));
    for block in ["0.0.0.0/0", "10.96.0.10/32", "169.254.20.10/32"] {
        assert_correct(&addresses(block));
    }
    for block in ["203.0.113.0/24", "0.0.0.0/0, except: [10.0.0.0/8]"] {
        assert_mistake(&addresses(block), "NetworkPolicy", "no DNS queries");
    }
}

#[test]
fn authorization_policy_that_blocks_a_call_is_reported() {
    let api = |spec: &str| {
        let spec = format!("spec: {{ selector: {{ matchLabels: {{ app: api }} }}, {spec} }}");
        shop(&[], &[&object("security.istio.io/v1", "AuthorizationPolicy", "api, namespace: shop", &spec)])
    };
    let from = |account: &str| {
        format!("rules: [{{ from: [{{ source: {{ principals: [cluster.local/ns/shop/sa/{account}] }} }}] }}]")
    };
    for denied in [
        String::new(),
        from("other"),
        format!("action: DENY, {}", from("web")),
        from("web").replace("cluster.", "spiffe://cluster."),
    ] {
        assert_mistake(&api(&denied), "AuthorizationPolicy", "it blocks the calls of web to api");
    }
    let admin = "action: DENY, rules: [{ to: [{ operation: { paths: [/admin] } }] }]";
    for allowed in [&from("web"), "rules: [{}]", "action: AUDIT", admin] {
        assert_correct(&api(allowed));
    }
}

fn istio(kind: &str, name: &str, spec: &str) -> String {
    object("security.istio.io/v1", kind, name, &format!("spec: {{ {spec} }}"))
}

#[test]
fn http_only_authorization_rule_is_reported_as_blocking_database_calls() {
    let policy = |spec: &str| shop(&[], &[&istio("AuthorizationPolicy", "all, namespace: shop", spec)]);
    for spec in [
        "action: DENY, rules: [{ to: [{ operation: { paths: [/admin] } }] }]",
        "rules: [{ to: [{ operation: { methods: [GET] } }] }]",
    ] {
        assert_mistake(&policy(spec), "AuthorizationPolicy", "it blocks the calls of api to db");
    }
    assert_correct(&policy("action: DENY, rules: [{ to: [{ operation: { paths: [/admin], ports: ['8080'] } }] }]"));
}

#[test]
fn gateway_default_deny_is_not_reported_if_another_policy_allows_traffic() {
    let policy = |name: &str, rules: &str| {
        let spec = format!("selector: {{ matchLabels: {{ istio: ingressgateway }} }}, rules: [{rules}]");
        istio("AuthorizationPolicy", name, &spec)
    };
    assert_mistake(&shop(&[], &[&policy("deny", "")]), "AuthorizationPolicy", "denies all requests");
    assert_correct(&shop(&[], &[&policy("deny", ""), &policy("allow", "{}")]));
}

#[test]
fn strict_mutual_tls_refuses_a_caller_without_a_sidecar() {
    let mode = |name: &str, mode: &str| istio("PeerAuthentication", name, &format!("mtls: {{ mode: {mode} }}"));
    let strict = mode("default", "STRICT");
    let mesh = object("v1", "Namespace", "shop, labels: { istio-injection: enabled }", "spec: {}");
    assert_correct(&shop(&[], &[&strict, &mesh]));
    assert_reports(&manifests(&[&shop(&[], &[&strict, &mesh])]), "spec", "may block the requests of the Ingress shop");
    let outside =
        ("metadata: { labels: { app: web", "metadata: { labels: { sidecar.istio.io/inject: 'false', app: web");
    let except = |port: u16| {
        let ports = format!("portLevelMtls: {{ {port}: {{ mode: PERMISSIVE }} }}");
        istio("PeerAuthentication", "api", &format!("selector: {{ matchLabels: {{ app: api }} }}, {ports}"))
    };
    for wider_or_elsewhere in [mode("other", "UNSET"), mode("all, namespace: istio-system", "PERMISSIVE"), except(9090)]
    {
        let text = shop(&[outside], &[&strict, &mesh, &wider_or_elsewhere]);
        assert_mistake(&text, "PeerAuthentication", "the calls of web to api");
    }
    assert_correct(&shop(&[outside], &[&strict, &mesh, &except(8080)]));
}

#[test]
fn strict_mutual_tls_does_not_apply_to_the_clients_of_a_gateway() {
    let strict = istio("PeerAuthentication", "default", "mtls: { mode: STRICT }");
    let exposed = ("spec: { selector: { app: web }", "spec: { type: LoadBalancer, selector: { app: web }");
    let without_ingress = |text: String| text.split_once("---\n").unwrap().1.to_owned();
    let sidecar = ("      - name: web\n", "      - { name: istio-proxy, image: auto }\n      - name: web\n");
    assert_mistake(&without_ingress(shop(&[exposed, sidecar], &[&strict])), "PeerAuthentication", "LoadBalancer web");
    assert_correct(&without_ingress(shop(&[exposed, ("- name: web", "- name: istio-proxy")], &[&strict])));
}

#[test]
fn egress_rules_must_allow_the_port_of_an_outside_host() {
    let api = |address: &str, port: u16| {
        let outside = format!("{{ to: [{{ ipBlock: {{ cidr: 0.0.0.0/0 }} }}], ports: [{{ port: {port} }}] }}");
        let rules = format!("policyTypes: [Egress], egress: [{DNS}, {outside}, {{ to: [{}] }}]", pods("db"));
        let variables = format!("{address}\n        - {{ name: MODE");
        with_policy("api", &rules).replace("- { name: MODE", &variables)
    };
    let variable = |name: &str, value: &str| format!("- {{ name: {name}, value: '{value}' }}");
    for (name, value, port) in [
        ("REPORTS_DATABASE_URL", "postgres://x.example.com:5432", 5432),
        ("REPORTS_DATABASE_URL", "postgres://x.example.com/reports", 5432),
        ("PAY_API_URL", "https://x.example.com:8443", 8443),
        ("PAY_API_URL", "http://x.example.com", 80),
    ] {
        assert_mistake(&api(&variable(name, value), 443), "NetworkPolicy", "it blocks the calls of api to x");
        assert_correct(&api(&variable(name, value), port));
    }
    let both =
        [variable("PAY_API_URL", "https://x.example.com"), variable("TAX_API_URL", "https://x.example.com:8443")];
    assert_mistake(&api(&both.join("\n        "), 443), "NetworkPolicy", "it blocks the calls of api to x");
}

#[test]
fn policy_that_blocks_only_a_guessed_call_is_reported_as_minor() {
    let stated = with_policy("api", "ingress: []");
    let address = "env: [{ name: API_URL, value: 'http://api:8000' }]";
    let code = [("web/Dockerfile", "FROM node\n"), ("web/main.js", "fetch('http://api:8000/items')\n")];
    let blocks = |text: &str, others: &[(&str, &str)]| weights(&in_repository(text, others), "the calls of web to api");
    assert_eq!(blocks(&stated, &code), [true]);
    assert_eq!(blocks(&stated.replace(address, "tty: true"), &code), [false]);
    assert_eq!(
        blocks(&stated.replace(address, "args: [sh, -c, 'until nslookup api; do sleep 1; done']"), &[]),
        [false]
    );
}
