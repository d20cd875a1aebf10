apiVersion: apps/v1
kind: Deployment
metadata:
  name: api
spec:
  <<|minReadySeconds: 15>>
  replicas: <<4|5>>
  <<|progressDeadlineSeconds: 90>>
  <<|paused: true>>
  strategy:
    rollingUpdate:
      maxSurge: <<1|50%>>
      <<|maxUnavailable: 0>>
  selector:
    matchLabels: { app: api }
  template:
    metadata:
      labels: { app: api }
    spec:
      <<|terminationGracePeriodSeconds: 45>>
      <<|priorityClassName: system-cluster-critical>>
      <<|nodeSelector: { topology.kubernetes.io/zone: eu-west-1a }>>
      <<|tolerations: [{ key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 20 }]>>
      <<|hostNetwork: true>>
      <<|readinessGates: [{ conditionType: example.com/registered }]>>
      <<|dnsConfig: { options: [{ name: timeout, value: "1" }] }>>
      <<|initContainers: [{ name: wait, image: busybox, command: [sleep, "7"] }]>>
      topologySpreadConstraints:
        - topologyKey: <<kubernetes.io/hostname|topology.kubernetes.io/zone>>
          maxSkew: <<5|6>>
          whenUnsatisfiable: <<ScheduleAnyway|DoNotSchedule>>
          labelSelector: { matchLabels: { app: api } }
          <<|matchLabelKeys: [pod-template-hash]>>
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: <<100|20>>
              podAffinityTerm:
                topologyKey: <<kubernetes.io/hostname|topology.kubernetes.io/zone>>
                labelSelector: { matchLabels: { app: api } }
      containers:
        - name: api
          image: example/api
          args: [gunicorn, --workers, "<<2|3>>", --threads, "<<4|8>>", --timeout, "20", app]
          ports: [{ containerPort: 8080<<|, hostPort: 8080>> }, { name: metrics, containerPort: 9090 }]
          env:
            - { name: DATABASE_URL, value: "postgres://db/shop" }
            - { name: DB_POOL_SIZE, value: "<<5|3>>" }
            - { name: HTTP_TIMEOUT, value: <<2s|9s>> }
            <<|- { name: MAX_RETRIES, value: "4" }>>
          resources:
            requests:
              cpu: <<250m|300m>>
              memory: <<128Mi|192Mi>>
            limits:
              memory: <<256Mi|512Mi>>
              <<|cpu: 800m>>
          <<|lifecycle: { preStop: { exec: { command: [/bin/sleep, "8"] } } }>>
          <<|startupProbe: { tcpSocket: { port: 8080 }, failureThreshold: 30 }>>
          readinessProbe:
            <<httpGet|tcpSocket>>: { port: 8080 }
            periodSeconds: <<5|7>>
            <<|initialDelaySeconds: 12>>
            <<|timeoutSeconds: 3>>
            <<|successThreshold: 2>>
            <<|failureThreshold: 5>>
          livenessProbe:
            httpGet: { path: /health, port: 8080 }
            <<|failureThreshold: 8>>
            <<|terminationGracePeriodSeconds: 3>>
        - name: envoy
          image: envoyproxy/envoy
          resources:
            requests: { cpu: <<100m|150m>>, memory: 32Mi }
            <<|limits: { cpu: 400m }>>
---
apiVersion: v1
kind: Service
metadata:
  name: api
spec:
  type: LoadBalancer
  selector: { app: api }
  ports: [{ name: web, port: 80, targetPort: 8080<<|, appProtocol: grpc>> }]
  <<|sessionAffinity: ClientIP>>
  <<|externalTrafficPolicy: Local>>
  <<|publishNotReadyAddresses: true>>
  <<|trafficDistribution: PreferClose>>
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: api
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: api }
  minReplicas: <<2|3>>
  maxReplicas: <<8|12>>
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: { type: Utilization, averageUtilization: <<60|75>> }
    <<|- { type: External, external: { metric: { name: backlog }, target: { type: Value, value: "30" } } }>>
  behavior:
    scaleDown:
      stabilizationWindowSeconds: <<120|600>>
      <<|selectPolicy: Disabled>>
    scaleUp:
      policies: [{ type: <<Pods|Percent>>, value: <<2|50>>, periodSeconds: <<30|60>> }]
      <<|tolerance: 0.05>>
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: api
spec:
  <<minAvailable|maxUnavailable>>: <<1|50%>>
  <<|unhealthyPodEvictionPolicy: AlwaysAllow>>
  selector:
    matchExpressions: [{ key: app, operator: In, values: [<<api|other>>] }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: db
spec:
  serviceName: db
  replicas: <<1|2>>
  <<|podManagementPolicy: Parallel>>
  <<|updateStrategy: { rollingUpdate: { partition: 1 } }>>
  <<|volumeClaimTemplates: [{ metadata: { name: data }, spec: { accessModes: [ReadWriteOnce] } }]>>
  selector:
    matchLabels: { app: db }
  template:
    metadata:
      labels: { app: db }
    spec:
      containers:
        - { name: db, image: "postgres:17", args: [-c, max_connections=<<200|150>>] }
---
apiVersion: v1
kind: Service
metadata:
  name: db
spec:
  selector: { app: db }
  ports: [{ port: 5432 }]
