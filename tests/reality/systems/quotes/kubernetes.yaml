apiVersion: v1
kind: ConfigMap
metadata: {name: telemetry, namespace: quotes}
data:
  OTEL_EXPORTER_OTLP_ENDPOINT: http://collector.example:4318
  OTEL_TRACES_SAMPLER: parentbased_traceidratio
  OTEL_TRACES_SAMPLER_ARG: "0.3"
  OTEL_METRICS_EXPORTER: none
  OTEL_LOGS_EXPORTER: none
  OTEL_NODE_RESOURCE_DETECTORS: env,host,process
---
apiVersion: v1
kind: ConfigMap
metadata: {name: edge, namespace: quotes}
data:
  nginx.conf: |
    events { worker_connections 4096; }
    http {
        log_format main '$remote_addr - $remote_user [$time_local] "$request" $status $body_bytes_sent '
                        '"$http_referer" "$http_user_agent" rt=$request_time urt="$upstream_response_time"';
        access_log /var/log/nginx/access.log main;
        upstream api {
            server api:3000;
            keepalive 32;
        }
        server {
            listen 80;
            location / {
                proxy_pass http://api;
                proxy_http_version 1.1;
                proxy_set_header Connection "";
                proxy_set_header Host $host;
            }
        }
    }
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: edge, namespace: quotes}
spec:
  replicas: 1
  selector:
    matchLabels: {app: edge}
  template:
    metadata:
      labels: {app: edge}
    spec:
      containers:
        - name: edge
          image: nginx:1.31
          ports:
            - containerPort: 80
          volumeMounts:
            - {name: config, mountPath: /etc/nginx/nginx.conf, subPath: nginx.conf}
      volumes:
        - name: config
          configMap: {name: edge}
---
apiVersion: v1
kind: Service
metadata: {name: edge, namespace: quotes}
spec:
  type: LoadBalancer
  selector: {app: edge}
  ports:
    - port: 80
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: api, namespace: quotes}
spec:
  replicas: 2
  selector:
    matchLabels: {app: api}
  template:
    metadata:
      labels: {app: api}
    spec:
      containers:
        - name: api
          image: example/quotes:1.8.2
          ports:
            - containerPort: 3000
          command: ["node", "--require", "@opentelemetry/auto-instrumentations-node/register", "api.cjs"]
          envFrom:
            - configMapRef: {name: telemetry}
          env:
            - name: HOST
              value: 0.0.0.0
            - name: PORT
              value: "3000"
            - name: DATABASE_URL
              value: postgres://app@db:5432/postgres
            - name: DATABASE_POOL_SIZE
              value: "10"
            - name: PRICING_URL
              value: http://pricing:3000
            - name: OTEL_SERVICE_NAME
              value: api
---
apiVersion: v1
kind: Service
metadata: {name: api, namespace: quotes}
spec:
  clusterIP: None
  selector: {app: api}
  ports:
    - port: 3000
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: pricing, namespace: quotes}
spec:
  replicas: 1
  selector:
    matchLabels: {app: pricing}
  template:
    metadata:
      labels: {app: pricing}
    spec:
      containers:
        - name: pricing
          image: example/quotes:1.8.2
          ports:
            - containerPort: 3000
          command: ["node", "--require", "@opentelemetry/auto-instrumentations-node/register", "pricing.cjs"]
          envFrom:
            - configMapRef: {name: telemetry}
          env:
            - name: HOST
              value: 0.0.0.0
            - name: PORT
              value: "3000"
            - name: OTEL_SERVICE_NAME
              value: pricing
---
apiVersion: v1
kind: Service
metadata: {name: pricing, namespace: quotes}
spec:
  selector: {app: pricing}
  ports:
    - port: 3000
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: db, namespace: quotes}
spec:
  replicas: 1
  selector:
    matchLabels: {app: db}
  template:
    metadata:
      labels: {app: db}
    spec:
      containers:
        - name: db
          image: postgres:18
          ports:
            - containerPort: 5432
          env:
            - name: POSTGRES_USER
              value: app
            - name: POSTGRES_HOST_AUTH_METHOD
              value: trust
---
apiVersion: v1
kind: Service
metadata: {name: db, namespace: quotes}
spec:
  selector: {app: db}
  ports:
    - port: 5432
