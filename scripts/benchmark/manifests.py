"""Generates Kubernetes objects."""

from pathlib import Path

OBJECTS_PER_SERVICE = 5


def service(number: int, count: int, group: int) -> str:
    """A Deployment, Service, ConfigMap, budget and autoscaler. Each `group` of services forms a tree of calls."""
    name, first = f"s{number}", number - number % group
    children = [first + child for child in (2 * (number - first) + 1, 2 * (number - first) + 2) if child < group]
    variables = [f"{{name: S{child}_URL, value: 'http://s{child}:8080'}}" for child in children if child < count]
    variables += [f"{{name: OPTION_{index}, value: value-{index}}}" for index in range(8)]
    metadata = f"metadata: {{name: {name}, namespace: prod, labels: {{app: {name}}}}}"
    return f"""---
apiVersion: apps/v1
kind: Deployment
{metadata}
spec:
  replicas: 3
  selector: {{matchLabels: {{app: {name}}}}}
  template:
    metadata: {{labels: {{app: {name}}}}}
    spec:
      containers:
      - name: app
        image: {name}:1
        env: [{", ".join(variables)}]
        envFrom: [{{configMapRef: {{name: {name}}}}}]
        resources: {{requests: {{cpu: 250m, memory: 128Mi}}, limits: {{cpu: '1', memory: 256Mi}}}}
        readinessProbe: {{httpGet: {{path: /ready, port: 8080}}}}
        livenessProbe: {{httpGet: {{path: /live, port: 8080}}}}
---
apiVersion: v1
kind: Service
{metadata}
spec: {{selector: {{app: {name}}}, ports: [{{port: 8080}}]}}
---
apiVersion: v1
kind: ConfigMap
{metadata}
data: {{LOG_LEVEL: info}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{metadata}
spec: {{maxUnavailable: 1, selector: {{matchLabels: {{app: {name}}}}}}}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
{metadata}
spec:
  scaleTargetRef: {{kind: Deployment, name: {name}}}
  minReplicas: 3
  maxReplicas: 9
  metrics: [{{type: Resource, resource: {{name: cpu, target: {{type: Utilization, averageUtilization: 70}}}}}}]
"""


def stream(path: Path, objects: int, group: int = 10) -> Path:
    """Writes the objects as one file, as `helm template` does."""
    count = objects // OBJECTS_PER_SERVICE
    path.write_text("".join(service(number, count, group) for number in range(count)))
    return path
