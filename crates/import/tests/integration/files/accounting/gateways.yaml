apiVersion: apps/v1
kind: Deployment
metadata: { name: shop }
spec:
  replicas: 3
  selector: { matchLabels: { app: shop } }
  template:
    metadata: { labels: { app: shop } }
    spec: { containers: [{ name: shop, image: example/shop }] }
---
apiVersion: v1
kind: Service
metadata: { name: shop }
spec: { selector: { app: shop }, ports: [{ name: http, port: 80 }] }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: next }
spec:
  replicas: 3
  selector: { matchLabels: { app: next } }
  template:
    metadata: { labels: { app: next } }
    spec: { containers: [{ name: next, image: example/next }] }
---
apiVersion: v1
kind: Service
metadata: { name: next }
spec: { selector: { app: next }, ports: [{ name: http, port: 80 }] }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: blog }
spec:
  replicas: 3
  selector: { matchLabels: { app: blog } }
  template:
    metadata: { labels: { app: blog } }
    spec: { containers: [{ name: blog, image: example/blog }] }
---
apiVersion: v1
kind: Service
metadata: { name: blog }
spec: { selector: { app: blog }, ports: [{ name: http, port: 80 }] }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: files }
spec:
  replicas: 3
  selector: { matchLabels: { app: files } }
  template:
    metadata: { labels: { app: files } }
    spec: { containers: [{ name: files, image: example/files }] }
---
apiVersion: v1
kind: Service
metadata: { name: files }
spec: { selector: { app: files }, ports: [{ name: http, port: 80 }] }
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: shop
spec:
  parentRefs: [{ name: edge }]
  rules:
    - timeouts:
        request: <<2s|4s>>
        <<|backendRequest: 1s>>
      <<|retry: { attempts: 2, codes: [503] }>>
      <<|sessionPersistence: { type: Cookie }>>
      <<|filters: [{ type: RequestMirror, requestMirror: { backendRef: { name: next, port: 80 } } }]>>
      backendRefs:
        - { name: shop, port: 80, weight: <<90|60>> }
        - { name: <<next|missing>>, port: 80, weight: 10 }
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: blog
  annotations:
    nginx.ingress.kubernetes.io/proxy-read-timeout: "<<5|8>>"
    <<|nginx.ingress.kubernetes.io/proxy-connect-timeout: "2">>
    <<|nginx.ingress.kubernetes.io/proxy-next-upstream: error timeout http_503>>
    <<|nginx.ingress.kubernetes.io/proxy-next-upstream-tries: "2">>
    <<|nginx.ingress.kubernetes.io/limit-rps: "50">>
    <<|nginx.ingress.kubernetes.io/limit-connections: "20">>
    <<|nginx.ingress.kubernetes.io/load-balance: ewma>>
    <<|nginx.ingress.kubernetes.io/affinity: cookie>>
    <<|nginx.ingress.kubernetes.io/auth-url: "http://auth/check">>
    <<|nginx.ingress.kubernetes.io/configuration-snippet: "limit_rate 10k;">>
spec:
  ingressClassName: nginx
  defaultBackend:
    service: { name: blog, port: { number: 80 } }
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: files
  annotations:
    alb.ingress.kubernetes.io/target-type: <<ip|instance>>
    <<|alb.ingress.kubernetes.io/load-balancer-attributes: idle_timeout.timeout_seconds=20>>
    <<|alb.ingress.kubernetes.io/target-group-attributes: slow_start.duration_seconds=30>>
    <<|alb.ingress.kubernetes.io/healthcheck-interval-seconds: "5">>
spec:
  ingressClassName: alb
  defaultBackend:
    service: { name: files, port: { number: 80 } }
