"""Generates the configuration of many services, in each format that `gameday import` reads."""

from collections.abc import Callable
from pathlib import Path

Files = dict[str, str]


def callees(number: int, count: int) -> list[int]:
    """Each ten services form a tree of calls."""
    first, place = number - number % 10, number % 10
    return [first + child for child in (2 * place + 1, 2 * place + 2) if child < 10 and first + child < count]


def document(version: str, kind: str, name: str, body: str) -> str:
    return f"apiVersion: {version}\nkind: {kind}\nmetadata: {{name: {name}, namespace: prod}}\n{body}\n"


def application(number: int, count: int, labels: str = "") -> list[str]:
    name = f"s{number}"
    variables = ", ".join(f"{{name: S{to}_URL, value: 'http://s{to}:8080'}}" for to in callees(number, count))
    deployment = f"""spec:
  replicas: 3
  selector: {{matchLabels: {{app: {name}}}}}
  template:
    metadata: {{labels: {{app: {name}, tier: web{labels}}}}}
    spec:
      containers:
      - name: app
        image: {name}:1
        ports: [{{containerPort: 8080}}]
        env: [{variables}]
        resources: {{requests: {{cpu: 250m, memory: 128Mi}}}}
        readinessProbe: {{httpGet: {{path: /ready, port: 8080}}}}"""
    service = f"spec: {{selector: {{app: {name}}}, ports: [{{name: http, port: 8080}}]}}"
    return [document("apps/v1", "Deployment", name, deployment), document("v1", "Service", name, service)]


def objects(number: int, count: int) -> list[str]:
    name = f"s{number}"
    budget = f"spec: {{maxUnavailable: 1, selector: {{matchLabels: {{app: {name}}}}}}}"
    scaler = f"spec: {{scaleTargetRef: {{kind: Deployment, name: {name}}}, minReplicas: 3, maxReplicas: 9}}"
    return [
        *application(number, count),
        document("v1", "ConfigMap", name, "data: {LOG_LEVEL: info}"),
        document("policy/v1", "PodDisruptionBudget", name, budget),
        document("autoscaling/v2", "HorizontalPodAutoscaler", name, scaler),
    ]


def stream(count: int, more: Callable[[int], list[str]]) -> Files:
    return {"all.yaml": "---\n".join(text for number in range(count) for text in more(number))}


def as_list(count: int) -> Files:
    items = (text.rstrip().replace("\n", "\n  ") for number in range(count) for text in objects(number, count))
    return {"all.yaml": "apiVersion: v1\nkind: List\nitems:\n" + "".join(f"- {item}\n" for item in items)}


def network_policies(count: int) -> Files:
    def policy(number: int) -> str:
        peers = ", ".join(f"{{podSelector: {{matchLabels: {{app: s{to}}}}}}}" for to in callees(number, count))
        body = f"""spec:
  podSelector: {{matchLabels: {{app: s{number}}}}}
  policyTypes: [Ingress, Egress]
  ingress: [{{from: [{{podSelector: {{matchLabels: {{tier: web}}}}}}], ports: [{{port: 8080}}]}}]
  egress: [{{to: [{peers}]}}, {{ports: [{{port: 53, protocol: UDP}}]}}]"""
        return document("networking.k8s.io/v1", "NetworkPolicy", f"s{number}", body)

    return stream(count, lambda number: [*application(number, count), policy(number)])


def namespace_policies(count: int) -> Files:
    """Every policy selects all pods, so every rule applies to every call."""

    def policy(number: int) -> str:
        rule = f"{{from: [{{podSelector: {{matchLabels: {{app: s{number}}}}}}}]}}"
        body = f"spec: {{podSelector: {{}}, ingress: [{rule}]}}"
        return document("networking.k8s.io/v1", "NetworkPolicy", f"s{number}", body)

    return stream(count, lambda number: [*application(number, count), policy(number)])


def shared_addresses(count: int) -> Files:
    """Every workload reads one ConfigMap, which has the addresses of all."""
    data = "".join(f"\n  S{number}_URL: 'http://s{number}:8080'" for number in range(count))
    reader = "        envFrom: [{configMapRef: {name: all}}]\n        ports:"
    texts = [text.replace("        ports:", reader) for number in range(count) for text in application(number, count)]
    return {"all.yaml": "---\n".join([document("v1", "ConfigMap", "all", f"data:{data}"), *texts])}


def istio(count: int) -> Files:
    def mesh(number: int) -> list[str]:
        name, version = f"s{number}", "networking.istio.io/v1"
        route = f"{{route: [{{destination: {{host: {name}}}}}], timeout: 2s, retries: {{attempts: 2}}}}"
        rule = f"spec: {{host: {name}, trafficPolicy: {{outlierDetection: {{consecutive5xxErrors: 5}}}}}}"
        access = f"spec: {{selector: {{matchLabels: {{app: {name}}}}}, rules: [{{}}]}}"
        return [
            *application(number, count, ", sidecar.istio.io/inject: 'true'"),
            document(version, "VirtualService", name, f"spec: {{hosts: [{name}], http: [{route}]}}"),
            document(version, "DestinationRule", name, rule),
            document("security.istio.io/v1", "AuthorizationPolicy", name, access),
        ]

    return stream(count, mesh)


def gateway(count: int) -> Files:
    version = "gateway.networking.k8s.io/v1"

    def route(number: int) -> str:
        rule = f"{{matches: [{{path: {{value: /s{number}}}}}], backendRefs: [{{name: s{number}, port: 8080}}]}}"
        return document(version, "HTTPRoute", f"s{number}", f"spec: {{parentRefs: [{{name: edge}}], rules: [{rule}]}}")

    edge = document(version, "Gateway", "edge", "spec: {listeners: [{name: http, port: 80, protocol: HTTP}]}")
    return stream(count, lambda number: [*application(number, count), route(number), *[edge][number:]])


def ingress(count: int) -> Files:
    def route(number: int) -> str:
        path = f"{{path: /, pathType: Prefix, backend: {{service: {{name: s{number}, port: {{number: 8080}}}}}}}}"
        body = f"spec: {{ingressClassName: nginx, rules: [{{host: s{number}.example, http: {{paths: [{path}]}}}}]}}"
        return document("networking.k8s.io/v1", "Ingress", f"s{number}", body)

    return stream(count, lambda number: [*application(number, count), route(number)])


def compose(count: int, has_databases: bool = False) -> Files:
    text = "services:\n"
    for number in range(count):
        called = callees(number, count)
        variables = [f"S{to}_URL: 'http://s{to}:8080'" for to in called]
        if has_databases:
            variables.append(f"DATABASE_URL: 'postgres://db{number}:5432/app'")
            text += f"  db{number}:\n    image: postgres:17\n"
        text += f"  s{number}:\n    image: s{number}:${{TAG:-1}}\n    ports: ['{10_000 + number}:8080']\n"
        text += f"    environment: {{{', '.join(variables)}}}\n    depends_on: {[f's{to}' for to in called]}\n"
    return {"compose.yaml": text}


def compose_extends(count: int) -> Files:
    base = "".join(f"  b{n}: {{image: s{n}}}\n" for n in range(count))
    services = "".join(f"  s{n}: {{extends: {{file: base.yaml, service: b{n}}}}}\n" for n in range(count))
    return {"base.yaml": f"services:\n{base}", "compose.yaml": f"services:\n{services}"}


def nginx(count: int) -> Files:
    upstreams = "".join(f"upstream u{n} {{ server a{n}:80; server b{n}:80; }}\n" for n in range(count))
    locations = "".join(f"location /s{n}/ {{ proxy_pass http://u{n}; }}\n" for n in range(count))
    return {"nginx.conf": f"events {{}}\nhttp {{\n{upstreams}server {{\nlisten 80;\n{locations}}}\n}}\n"}


def nginx_servers(count: int) -> Files:
    site = "upstream u# { server a#:80; }\nserver { server_name s#.example; location / { proxy_pass http://u#; } }\n"
    return {"nginx.conf": "events {}\nhttp {\n" + "".join(site.replace("#", str(n)) for n in range(count)) + "}\n"}


def haproxy(count: int) -> Files:
    text = "defaults\n  mode http\n  timeout server 5s\nfrontend edge\n  bind :80\n"
    text += "".join(f"  use_backend u{n} if {{ path_beg /s{n}/ }}\n" for n in range(count))
    text += "".join(f"backend u{n}\n  server a a{n}:80 check\n  server b b{n}:80 check\n" for n in range(count))
    return {"haproxy.cfg": text}


def rules(count: int) -> Files:
    rule = """- name: s#\n  rules:\n  - record: s#:errors\n    expr: sum(rate(http_requests_total{job="s#"}[5m]))
  - alert: Errors#\n    expr: s#:errors > 1\n    for: 2m\n"""
    text = "groups:\n" + "".join(rule.replace("#", str(number)) for number in range(count))
    return {"rules.yaml": text, **stream(count, lambda number: application(number, count))}


SHAPES: dict[str, Callable[[int], Files]] = {
    "stream": lambda count: stream(count, lambda number: objects(number, count)),
    "list": as_list,
    "folder": lambda count: {f"s{n}/app.yaml": "---\n".join(objects(n, count)) for n in range(count)},
    "network-policies": network_policies,
    "namespace-policies": namespace_policies,
    "shared-addresses": shared_addresses,
    "istio": istio,
    "gateway": gateway,
    "ingress": ingress,
    "compose": compose,
    "compose-extends": compose_extends,
    "databases": lambda count: compose(count, has_databases=True),
    "nginx": nginx,
    "nginx-servers": nginx_servers,
    "haproxy": haproxy,
    "rules": rules,
}


def write(folder: Path, files: Files) -> Path:
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    return folder
