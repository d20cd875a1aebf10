//! Tests which values the importer recognises as addresses of dependencies, and what it resolves them to.

use super::*;

/// Imports the services `web` and `api`, with one environment variable set on `web`, and returns the inferred calls.
fn calls_with(name: &str, value: &str) -> String {
    calls(&manifests(&[web(&format!("env: [{{name: {name}, value: '{value}'}}]")), inner("api", "")]))
}

#[test]
fn dependency_addresses_in_variables_become_calls() {
    for (name, value) in [
        ("API", "http://api/v1"),
        ("API", "api:80"),
        ("API", "dns:///api:80"),
        ("API_HOST", "API"),
        ("API_URL", "http://user:pa.ss,w/ord@api.default.svc.cluster.local.:80"),
        ("API_URL", "http://api.default"),
        ("API_ADDR", "api-0.api:80"),
        ("API_SERVERS", "localhost,api"),
        ("CONNECTION", "Server=api;Password=a@b.example;TrustServerCertificate=true"),
        ("API_DSN", "user:1234@tcp(api:80)/shop"),
        ("JAVA_OPTS", "-Xmx1g -Dapi.host=api -Dname=web"),
    ] {
        assert_eq!(calls_with(name, value), "web>api", "{name}={value}");
    }
}

#[test]
fn addresses_that_are_not_dependencies_do_not_become_calls() {
    for (name, value) in [
        ("CORS_ORIGINS", "http://api:80"),
        ("ALLOWED_HOSTS", "api"),
        ("NEXT_PUBLIC_API_URL", "http://api:80"),
        ("REACT_APP_API", "http://api:80"),
        ("NO_PROXY", "api:80,localhost"),
        ("OAUTH_REDIRECT_URI", "http://api/callback"),
        ("CLUSTER_PEERS", "api:80"),
        ("LISTEN_ADDR", "0.0.0.0:80"),
        ("API_URL", "http://localhost:8080"),
        ("API_URL", "http://api-$(UNKNOWN):80"),
        ("WEB_URL", "https://shop.example.com"),
        ("BASE_URL", "https://shop.example.com"),
        ("DOCS_URL", "https://docs.example.com"),
        ("MAIL_FROM_ADDRESS", "shop@example.com"),
        ("SENTRY_DSN", "https://key@sentry.example.com/1"),
        ("SERVER_NAME", "api"),
        ("SERVER_MODE", "api"),
        ("WORKER_IMAGE", "api:2024"),
    ] {
        assert_eq!(calls_with(name, value), "", "{name}={value}");
    }
}

#[test]
fn a_public_host_is_an_external_dependency_and_not_the_local_service() {
    for domain in ["example", "com", "io", "acme"] {
        let variable = format!("env: [{{name: PAYMENT_URL, value: 'https://payments.{domain}/v1'}}]");
        let imported = manifests(&[web(&variable), inner("payments", "")]);
        assert_eq!(calls(&imported), format!("web>payments-{domain}?"));
    }
    let imported =
        manifests(&[web("env: [{name: PAYMENT_URL, value: 'https://payments.example/v1'}]"), inner("payments", "")]);
    let results = run_healthy(&imported, &[]);
    assert_eq!((visits(&results, "payments-example") / visits(&results, "web")).round(), 1.0);
    assert!(fails_without(&imported, "payments-example"));
    assert_eq!(calls_with("API_URL", "http://api.prod"), "web>api?");
    assert_eq!(calls_with("STOCK_URL", "http://stock.other.svc"), "web>stock-other-svc?");
}

#[test]
fn an_external_name_service_is_an_external_dependency() {
    let service = object("v1", "Service", "tax", "spec: {type: ExternalName, externalName: tax.example.com}");
    let imported = manifests(&[web("env: [{name: TAX_URL, value: 'http://tax'}]"), service]);
    assert_eq!(calls(&imported), "web>tax?");
    assert!(fails_without(&imported, "tax"));
}

#[test]
fn variables_are_expanded_and_overridden_as_in_kubernetes() {
    let map = object("v1", "ConfigMap", "shared", "data: {NAME: api, OLD_URL: 'http://old', STOCK: 'http://stock'}");
    let container = "envFrom: [{configMapRef: {name: shared}}], args: ['--cart', 'http://$(CART):80', '$$(STOCK)'],
        env: [{name: OLD_URL, value: ''}, {name: CART, value: cart}, {name: A, value: 'http://$(NAME).$(LATER)'},
          {name: NS, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}, {name: B, value: 'http://$(NAME).$(NS)'},
          {name: STOCK, valueFrom: {configMapKeyRef: {name: shared, key: STOCK}}}]";
    let others = ["api", "old", "stock", "cart"].map(|name| inner(name, "")).concat();
    assert_eq!(calls(&manifests(&[map, web(container), others])), "web>api web>cart web>stock");
}

#[test]
fn exponential_variable_expansion_is_bounded() {
    let doubled = (1..60).map(|n| format!("{{name: V{n}, value: '$(V{0})$(V{0})'}},", n - 1)).collect::<String>();
    let imported = manifests(&[web(&format!("env: [{{name: V0, value: 'api:80 '}}, {doubled}]")), inner("api", "")]);
    assert_eq!(calls(&imported), "web>api");
}

#[test]
fn addresses_in_a_secret_become_calls_without_leaking_its_values() {
    // The Base64 value in `data` decodes to `http://canary-user:canary-word@api:4711`.
    let secret = "data: {API_URL: aHR0cDovL2NhbmFyeS11c2VyOmNhbmFyeS13b3JkQGFwaTo0NzEx},
        stringData: {TAX_URL: 'https://canary.example.com:4711', DATABASE_URL: 'mysql://u:p@canary.rds.example:4711/x',
          HOST: canary.example.org, app.conf: 'stock_url = http://stock:4711 # canary'}";
    let container = "envFrom: [{secretRef: {name: keys}}], env: [{name: RATES_URL, value: 'https://$(HOST)/v1'}],
        args: ['--feed-url=https://$(HOST)'], volumeMounts: [{name: keys, mountPath: /etc/app}]";
    let web = workload("web", "LoadBalancer", container, "volumes: [{name: keys, secret: {secretName: keys}}]");
    let text = [object("v1", "Secret", "keys", secret), web, inner("api", ""), inner("stock", "")].concat();
    let imported = import(&[("all.yaml", &text)]);
    let found = calls(&imported);
    assert!(
        ["web>api?", "web>stock?", "web>tax-url?", "web>rates-url?"].iter().all(|call| found.contains(call)),
        "{found}"
    );
    let system = import::read(&crate::support::files(&[("all.yaml", &text)])).unwrap();
    let everything =
        format!("{} {:?} {:?} {system:?}", imported.text, imported.draft.values(), imported.draft.omissions());
    assert!(!everything.to_lowercase().contains("canary.") && !everything.contains("canary-"), "{}", imported.text);
    assert!(!everything.contains("4711") && !imported.text.contains("MySQL"), "{}", imported.text);
    run_healthy(&imported, &[]);
}

#[test]
fn database_url_from_a_missing_secret_becomes_a_guessed_call() {
    let container = "env: [{name: DATABASE_URL, valueFrom: {secretKeyRef: {name: gone, key: url}}}]";
    let imported =
        manifests(&[web(container), inner("other", ""), inner("pg", "image: postgres"), inner("kv", "image: redis")]);
    assert_eq!(calls(&imported), "web>pg?");
    assert!(has_comment(&imported, "No caller of this store was found"), "{}", imported.text);
    let alone = manifests(&[web(container)]);
    assert!(calls(&alone).starts_with("web>") && has_comment(&alone, "Outside the imported files"), "{}", alone.text);
}

#[test]
fn compose_aliases_and_host_names_are_resolved() {
    let imported = compose(
        "  web: {image: a, ports: ['80:80'], links: ['c:legacy'],
    environment: {A_URL: 'http://a.internal.example', B_HOST: bee, C_HOST: legacy, D_HOST: gone}}
  a: {image: a, networks: {default: {aliases: [a.internal.example]}}}
  b: {image: a, container_name: bee}
  c: {image: a}",
    );
    assert_eq!(calls(&imported), "web>a web>b web>c");
    assert!(has_comment(&imported, "gone (D_HOST), which is not started"), "{}", imported.text);
}

#[test]
fn dependencies_outside_the_files_have_distinct_names() {
    let (broker, api) = ("{name: AMQP_URL, value: 'amqp://mq:5672'}", "{name: MQ_API_URL, value: 'http://mq:15672'}");
    let (dotted, dashed) = ("{name: A_URL, value: 'http://a.b.example'}", "{name: B_URL, value: 'http://a-b.example'}");
    for (first, second) in [(broker, api), (api, broker), (dotted, dashed)] {
        let imported = manifests(&[web(&format!("env: [{first}, {second}]"))]);
        assert_eq!(calls(&imported).matches("web>").count(), 2, "{}", imported.text);
        run_healthy(&imported, &[]);
    }
}

#[test]
fn store_addresses_with_an_empty_host_or_in_sql_server_syntax_become_calls() {
    for (address, call) in [
        ("postgresql://:5432/shop", "web>postgres?"),
        ("redis://user:word@:6379/0", "web>redis?"),
        ("Server=tcp:shop.database.example,1433;Initial Catalog=shop", "web>shop?"),
        ("http://:8080", ""),
    ] {
        let imported = manifests(&[web(&format!("env: [{{name: SHOP_CONNECTION, value: '{address}'}}]"))]);
        assert_eq!(calls(&imported), call, "{}", imported.text);
    }
}

#[test]
fn unknown_database_host_is_reported_and_redirected_to_the_only_database() {
    let imported =
        manifests(&[web("env: [{name: DB_HOST, value: postgres}]"), inner("prod-postgres", "image: postgres")]);
    assert_eq!(calls(&imported), "web>prod-postgres?");
    assert!(imported.omission("DB_HOST").unwrap().affects_traffic);
}

#[test]
fn a_call_that_closes_a_cycle_is_reported() {
    let to = |name: &str| format!("env: [{{name: {}_API_URL, value: 'http://{name}'}}]", name.to_uppercase());
    let imported = manifests(&[web(&to("jobs")), inner("jobs", &to("web"))]);
    assert_eq!(calls(&imported), "web>jobs");
    let omission = imported.omission("WEB_API_URL").unwrap();
    assert!(omission.affects_traffic && omission.to_string().contains("cycle"), "{omission}");
}

#[test]
fn import_report_lists_a_wrong_host_name_before_unmodelled_settings() {
    for (variable, address) in [
        ("REDIS_URL", "redis://redsi:6379"),
        ("REDIS_URL", "redis://redis.other.svc:6379"),
        ("REDIS_URL", "redis://localhost:6379"),
        ("PGHOST", "postgrse"),
        ("CART_URL", "http://crat"),
    ] {
        let own =
            web(&format!("env: [{{name: REQUEST_TIMEOUT, value: 5s}}, {{name: {variable}, value: '{address}'}}]"));
        let imported = manifests(&[own, inner("redis", "image: redis"), inner("postgres", "image: postgres")]);
        let position =
            |field: &str| imported.draft.omissions().iter().position(|omission| omission.field.contains(field));
        assert!(
            imported.omission(variable).is_some_and(|omission| omission.affects_traffic),
            "{address}: {}",
            imported.text
        );
        assert!(position(variable) < position("REQUEST_TIMEOUT"), "{address}");
    }
    let typo =
        compose("  web: {image: example/web, environment: {CART_URL: 'http://crat'}}\n  cart: {image: example/cart}");
    assert!(typo.omission("CART_URL").unwrap().affects_traffic);
}
