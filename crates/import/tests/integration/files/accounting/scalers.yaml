apiVersion: serving.knative.dev/v1
kind: Service
metadata:
  name: thumbnails
spec:
  template:
    metadata:
      annotations:
        autoscaling.knative.dev/min-scale: "<<1|2>>"
        autoscaling.knative.dev/max-scale: "<<5|9>>"
        <<|autoscaling.knative.dev/target: "7">>
        <<|autoscaling.knative.dev/window: 30s>>
        <<|autoscaling.knative.dev/panic-threshold-percentage: "150">>
        <<|autoscaling.knative.dev/scale-down-delay: 2m>>
    spec:
      containerConcurrency: <<10|20>>
      <<|timeoutSeconds: 12>>
      containers: [{ image: example/thumbnails }]
---
apiVersion: argoproj.io/v1alpha1
kind: Rollout
metadata:
  name: web
spec:
  selector:
    matchLabels: { app: web }
  strategy:
    canary:
      <<|maxSurge: 2>>
      <<|analysis: { templates: [{ templateName: errors }] }>>
      steps: [{ setWeight: <<10|30>> }, { pause: { duration: <<1m|5m>> } }]
  template:
    metadata:
      labels: { app: web }
    spec:
      containers: [{ name: web, image: example/web, resources: { requests: { cpu: 500m } } }]
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: web
spec:
  scaleTargetRef: { apiVersion: argoproj.io/v1alpha1, kind: Rollout, name: web }
  minReplicaCount: <<4|2>>
  maxReplicaCount: <<20|10>>
  <<|fallback: { failureThreshold: 3, replicas: 6 }>>
  <<|advanced: { horizontalPodAutoscalerConfig: { behavior: { scaleDown: { stabilizationWindowSeconds: 30 } } } }>>
  triggers:
    - { type: cpu, metricType: Utilization, metadata: { value: "<<60|40>>" } }
    <<|- { type: cron, metadata: { start: 0 8 * * *, end: 0 18 * * *, desiredReplicas: "8" } }>>
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: edge
spec:
  <<|updateStrategy: { rollingUpdate: { maxUnavailable: 2 } }>>
  selector:
    matchLabels: { app: edge }
  template:
    metadata:
      labels: { app: edge }
    spec:
      containers: [{ name: edge, image: example/edge, resources: { requests: { cpu: <<100m|200m>> } } }]
