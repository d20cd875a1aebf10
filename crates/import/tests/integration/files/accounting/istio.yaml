apiVersion: apps/v1
kind: Deployment
metadata: { name: web }
spec:
  replicas: 3
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web, sidecar.istio.io/inject: "true" } }
    spec: { containers: [{ name: web, image: example/web, env: [{ name: API_URL, value: "http://api" }] }] }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: api-v1 }
spec:
  replicas: 3
  selector: { matchLabels: { app: api } }
  template:
    metadata: { labels: { app: api, version: v1 } }
    spec: { containers: [{ name: api, image: example/api }] }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: api-v2 }
spec:
  replicas: 3
  selector: { matchLabels: { app: api } }
  template:
    metadata: { labels: { app: api, version: v2 } }
    spec: { containers: [{ name: api, image: example/api }] }
---
apiVersion: v1
kind: Service
metadata: { name: web }
spec: { selector: { app: web }, ports: [{ name: http, port: 80 }] }
---
apiVersion: v1
kind: Service
metadata: { name: api }
spec: { selector: { app: api }, ports: [{ name: http, port: 80 }] }
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata:
  name: api
spec:
  hosts: [api]
  http:
    - match: [{ uri: { prefix: /slow } }]
      timeout: <<20s|30s>>
      route: [{ destination: { host: api, subset: <<v1|v2>> } }]
    - timeout: <<2s|3s>>
      retries:
        attempts: <<2|3>>
        retryOn: <<5xx|gateway-error>>
        <<|perTryTimeout: 700ms>>
        <<|backoff: 100ms>>
        <<|retryIgnorePreviousHosts: false>>
      <<|mirror: { host: api, subset: v2 }>>
      fault:
        delay: { fixedDelay: <<10ms|20ms>>, percentage: { value: <<1|2>> } }
        <<|abort: { httpStatus: 503, percentage: { value: 0.1 } }>>
      route:
        - { destination: { host: api, subset: v1 }, weight: <<90|70>> }
        - { destination: { host: api, subset: v2 }, weight: 10 }
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata:
  name: api
spec:
  host: api
  trafficPolicy:
    loadBalancer:
      simple: <<LEAST_REQUEST|ROUND_ROBIN>>
      <<|warmupDurationSecs: 30s>>
    connectionPool:
      tcp:
        maxConnections: <<20|30>>
        <<|connectTimeout: 300ms>>
      http:
        http1MaxPendingRequests: <<5|9>>
        <<|http2MaxRequests: 12>>
        <<|maxRetries: 2>>
        <<|maxRequestsPerConnection: 50>>
        <<|idleTimeout: 15s>>
    outlierDetection:
      consecutive5xxErrors: <<5|7>>
      maxEjectionPercent: <<50|100>>
      <<|consecutiveGatewayErrors: 2>>
      <<|interval: 3s>>
      <<|baseEjectionTime: 1m>>
      <<|minHealthPercent: 40>>
  subsets:
    - { name: v1, labels: { version: v1 } }
    - name: v2
      labels: { version: v2 }
      <<|trafficPolicy: { tls: { mode: ISTIO_MUTUAL }, portLevelSettings: [{ port: { number: 80 }, connectionPool: { tcp: { maxConnections: 3 } } }] }>>
