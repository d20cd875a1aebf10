# The application is limited to 500m. The limit and request of the idle proxy hide that from the HPA.
apiVersion: apps/v1
kind: Deployment
metadata: { name: gateway }
spec:
  replicas: 5
  selector: { matchLabels: { app: gateway } }
  template:
    metadata: { labels: { app: gateway } }
    spec:
      containers:
        - name: gateway
          image: example.com/gateway:1
          resources: { requests: { cpu: 500m }, limits: { cpu: 500m } }
          readinessProbe: { tcpSocket: { port: 8080 }, periodSeconds: 2 }
        - name: proxy
          image: example.com/proxy:1
          resources: { requests: { cpu: 500m }, limits: { cpu: "2" } }
---
apiVersion: v1
kind: Service
metadata: { name: gateway }
spec:
  selector: { app: gateway }
  ports: [{ name: http, port: 8080 }]
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: { name: gateway }
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: gateway }
  minReplicas: 5
  maxReplicas: 20
  metrics: [{ type: Resource, resource: { name: cpu, target: { type: Utilization, averageUtilization: 65 } } }]
