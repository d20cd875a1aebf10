//! Tests that `gameday import` leaks no secrets, by putting a marker string wherever a secret can be and searching all
//! output for it.

use super::rendering::{chart_file, has};
use super::{deployment, repository, summary};
use crate::support::scratch::Scratch;

/// The fake secrets: a short word and a number, because those are the hardest to recognise as secrets.
const MARKERS: [&str; 2] = ["qzx", "73519"];

/// Imports `files` with `SECRET` replaced by each marker in turn, and asserts that neither the marker nor its base64
/// appears in the output. Returns the last output.
#[track_caller]
fn import_without_leak(test: &str, code: i32, files: &[(&str, &str)]) -> String {
    let scratch: Scratch = repository(test, &[]);
    let mut output: String = String::new();
    for marker in MARKERS {
        files.iter().for_each(|(file, text)| scratch.write(file, &text.replace("SECRET", marker)));
        for options in ["--format json", "--verbose"] {
            output = scratch.expect(code, &format!("import . {options}"));
            // Remove the temporary folder's name first, because its process ID could match the numeric marker.
            let lower = output.replace(scratch.0.file_name().unwrap().to_str().unwrap(), "").to_lowercase();
            let mut lines =
                lower.lines().filter(|line| [marker, "cxp4", "nzm1mtk"].iter().any(|needle| line.contains(needle)));
            assert_eq!(lines.next(), None, "{files:?}");
        }
    }
    output
}

#[test]
fn importing_manifests_leaks_no_secret() {
    let manifests = r#"apiVersion: v1
kind: Secret
metadata:
  name: keys
  annotations: { kubectl.kubernetes.io/last-applied-configuration: '{"stringData":{"A":"SECRET"}}' }
stringData: { A: SECRET, API_URL: 'https://SECRET.example.com', MAX_RETRIES: SECRET }
---
{ apiVersion: v1, kind: Secrte, metadata: { name: typo }, stringData: { timeout: SECRET } }
---
{ apiVersion: v1, kind: ConfigMap, metadata: { name: settings }, data: { POOL_LOGIN: SECRET } }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: api
  annotations: { example.com/licence: SECRET, kapp.k14s.io/original: '{"a":"SECRET"}', example.com/a:SECRET }
spec:
  extra: { code: SECRET, list: [SECRET], login:SECRET , b=SECRET: 1 }
  template:
    spec:
      containers:
        - name: api
          args: [--pool-login, SECRET, -t, SECRET, -pSECRET, '--retry-url=https://me:SECRET@example.com/?a=SECRET']
          envFrom: [{ secretRef: { name: keys } }, { configMapRef: { name: settings } }]
          env:
            - { name: RETRY_LICENCE, value: SECRET }
            - { name: STOCK_URL, value: 'https://SECRET:SECRET@stock.example.com/SECRET?timeout_id=SECRET' }
            - { name: DB_URL, value: 'postgres://me:a/SECRET#b@db.example.com/shop' }
          lifecycle: { postStart: { exec: { command: [login, SECRET] } } }
          livenessProbe: { exec: { command: [redis-cli, -a, SECRET, ping] } }
---
{ apiVersion: v1, kind: Service, metadata: { name: api }, spec: { ports: [{ port: 80 }] } }
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: { name: api }
spec:
  hosts: [api]
  http:
    - match: [{ headers: { x-access: { exact: SECRET } }, queryParams: { code: { exact: SECRET } } }]
      headers: { request: { set: { x-access: SECRET } } }
      route: [{ destination: { host: api } }]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: api
  annotations:
    nginx.ingress.kubernetes.io/auth-url: 'https://me:SECRET@example.com'
    nginx.ingress.kubernetes.io/configuration-snippet: 'proxy_set_header X-Access SECRET;'
    nginx.ingress.kubernetes.io/proxy-read-timeout: xSECRET
spec: { defaultBackend: { service: { name: api, port: { number: 80 } } } }
---
{ apiVersion: example.com/v1, kind: Database, metadata: { name: db }, spec: { root: SECRET, licence: SECRET } }
---
{ apiVersion: apps/v1, kind: Deployment, metadata: { name: wrong }, spec: { replicas: aSECRET } }
"#;
    let files = [
        ("all.yaml", manifests),
        ("alias.yaml", "apiVersion: v1\nkind: Secret\nstringData:\n  a: *SECRET\n"),
        ("twice.yaml", "apiVersion: v1\nkind: Secret\nstringData: { a:SECRET, a:SECRET }\n"),
        ("merge.yaml", "apiVersion: v1\nkind: Secret\nstringData:\n  <<: SECRET\n"),
    ];
    let output = import_without_leak("secret-manifests", 0, &files);
    assert!(output.contains("spec.extra") && output.contains("expected a whole number"), "{output}");
}

#[test]
fn importing_compose_leaks_no_secret_and_no_host_from_an_env_file() {
    let compose = "services:
  web:
    image: web
    env_file: web.env
    command: [serve, --stock-url, '${STOCK}', --pool-login, '${WORD}']
    environment:
      - DATABASE_URL=postgres://me:${WORD}@${HOST}/shop
      - SEARCH_API_URL=https://${WORD}.example.com
      - PAY_API_URL=https://me:${WORD}@pay.example.com
      - MAIL_API_URL
      - RETRY_LOGIN:SECRET
    cpuset: ${WORD}
    labels: [traefik.http.middlewares.a.basicauth.users=SECRET, 'traefik.a:SECRET']
  edge:
    image: nginx
    environment: { TARGET: '${HOST}' }
    volumes: ['./edge/a.conf.template:/etc/nginx/templates/default.conf.template']
  copy: { image: web, extends: { file: 'https://me:SECRET@example.com/a.yaml', service: a } }
  wrong: { image: web, stop_grace_period: 'a${WORD}' }
";
    let variables = "WORD=SECRET\nHOST=aSECRET.example.com\nSTOCK=http://SECRET.example.org\n\
                     MAIL_API_URL=https://SECRET.example.net\nSECRET oops\n";
    let files = [
        ("compose.yaml", compose),
        (".env", variables),
        ("web.env", "REDIS_URL=redis://bSECRET.example.com\nQUEUE_HOST=cSECRET\nPOOL_LOGIN=SECRET\n"),
        ("edge/a.conf.template", "server { location / { proxy_pass http://${TARGET}; } }\n"),
    ];
    let output = import_without_leak("secret-compose", 0, &files);
    for name in ["search-api-url-from-env", "pay-example-com", "database-url", "redis-url"] {
        assert!(output.contains(name), "{name}: {output}");
    }
}

#[test]
fn a_service_url_in_an_env_file_is_imported_as_a_call() {
    let compose = "services: { web: { image: web, env_file: .env }, stock: { image: stock } }";
    let scratch = repository("env-service", &[("compose.yaml", compose), (".env", "STOCK_URL=http://stock:80\n")]);
    assert_eq!(summary(&scratch, ".")["calls"][0]["to"], "stock");
}

#[test]
#[ignore = "needs helm"]
fn helm_error_messages_hide_chart_values() {
    if !has("helm") {
        return;
    }
    let schema = r#"{"properties": {"licence": {"type": "string", "pattern": "^a"}}}"#;
    for (file, text, expected) in [
        ("templates/a.yaml", r#"{{ fail (cat "the licence is weak:" .Values.licence) }}"#, "is weak: [hidden]"),
        ("templates/a.yaml", "{{ fail (.Values.licence | toString | b64enc) }}", "templates/a.yaml:1:"),
        ("templates/a.yaml", "{{ fail (.Values.licence | toString | upper) }}", "[hidden]"),
        ("templates/a.yaml", "{{ fail (toYaml .Values) }}", "licence: [hidden]"),
        ("templates/a.yaml", r#"{{ index "SECRET" "a" }}"#, "error calling index"),
        ("templates/a.yaml", "a: *{{ .Values.licence }}", "unknown anchor"),
        ("templates/a.yaml", r#"{{ required "set the domain first" .Values.domain }}"#, "set the domain first"),
        ("values.schema.json", schema, "licence"),
    ] {
        let files = [("Chart.yaml", &*chart_file("shop")), ("values.yaml", "licence: SECRET\n"), (file, text)];
        let output = import_without_leak("secret-helm", 1, &files);
        assert!(output.contains(expected), "{text}: {output}");
    }
}

#[test]
#[ignore = "needs kustomize"]
fn kustomize_error_messages_hide_secret_values() {
    if !has("kustomize") {
        return;
    }
    for (field, expected) in [
        ("secretGenerator: [{ name: a, literals: [aSECRET] }]", "literal source"),
        ("configMapGenerator: [{ name: a, files: [a=SECRET] }]", "kustomization.yaml:2 refers to a file"),
        ("secretGenerator: [{ name: a, envs: [a.env], behavior: merge }]", "does not exist"),
        ("components: ['https://me:a?SECRET@example.invalid/SECRET']", "would be downloaded"),
        ("patches: [{ patch: 'SECRET' }]", "kustomize failed"),
        ("replicas: [{ name: api, count: aSECRET }]", "kustomize failed"),
    ] {
        let text = format!("resources: [api.yaml]\n{field}\n");
        let files = [("kustomization.yaml", &*text), ("api.yaml", &deployment("api", 1)), ("a.env", "A=SECRET\n")];
        let output = import_without_leak("secret-kustomize", 1, &files);
        assert!(output.contains(expected), "{field}: {output}");
    }
}
