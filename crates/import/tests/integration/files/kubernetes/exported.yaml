# The form in which `kubectl get all,hpa,pdb -o yaml` prints a Deployment with what the API server has added.
apiVersion: v1
kind: List
metadata: { resourceVersion: "" }
items:
  - apiVersion: v1
    kind: Pod
    metadata:
      name: api-6d4b75cb6d-x2x7k
      generateName: api-6d4b75cb6d-
      namespace: shop
      uid: 1b0c
      labels: { app: api, pod-template-hash: 6d4b75cb6d }
      ownerReferences: [{ apiVersion: apps/v1, kind: ReplicaSet, name: api-6d4b75cb6d, controller: true, uid: 9a }]
    spec:
      containers: [{ name: api, image: "example/api:2" }]
      nodeName: node-1
      preemptionPolicy: PreemptLowerPriority
      priority: 0
      tolerations:
        - { effect: NoExecute, key: node.kubernetes.io/not-ready, operator: Exists, tolerationSeconds: 300 }
        - { effect: NoExecute, key: node.kubernetes.io/unreachable, operator: Exists, tolerationSeconds: 300 }
      volumes: [{ name: kube-api-access, projected: { defaultMode: 420, sources: [{ serviceAccountToken: { path: token } }] } }]
    status: { phase: Running, podIP: 10.0.0.7 }
  - apiVersion: v1
    kind: Service
    metadata: { name: kubernetes, namespace: default, labels: { component: apiserver, provider: kubernetes } }
    spec: { clusterIP: 10.96.0.1, ports: [{ name: https, port: 443, protocol: TCP, targetPort: 6443 }] }
  - apiVersion: v1
    kind: Service
    metadata: { name: api, namespace: shop, uid: 77aa, resourceVersion: "812" }
    spec:
      clusterIP: 10.96.4.2
      clusterIPs: [10.96.4.2]
      internalTrafficPolicy: Cluster
      ipFamilies: [IPv4]
      ipFamilyPolicy: SingleStack
      ports: [{ name: http, port: 80, protocol: TCP, targetPort: 8080 }]
      selector: { app: api }
      sessionAffinity: None
      type: ClusterIP
    status: { loadBalancer: {} }
  - apiVersion: apps/v1
    kind: Deployment
    metadata:
      name: api
      namespace: shop
      annotations:
        deployment.kubernetes.io/revision: "2"
        kubectl.kubernetes.io/last-applied-configuration: '{"kind":"Deployment"}'
        meta.helm.sh/release-name: shop
      creationTimestamp: "2025-01-06T10:00:00Z"
      generation: 2
      managedFields: [{ manager: kubectl, operation: Update, fieldsType: FieldsV1, fieldsV1: { "f:spec": {} } }]
      resourceVersion: "901"
      uid: 5f1e
    spec:
      progressDeadlineSeconds: 600
      replicas: 3
      revisionHistoryLimit: 10
      selector: { matchLabels: { app: api } }
      strategy: { type: RollingUpdate, rollingUpdate: { maxSurge: 25%, maxUnavailable: 25% } }
      template:
        metadata:
          annotations: { kubectl.kubernetes.io/restartedAt: "2025-01-07T08:00:00Z" }
          creationTimestamp: null
          labels: { app: api }
        spec:
          containers:
            - name: api
              image: example/api:2
              imagePullPolicy: IfNotPresent
              ports: [{ containerPort: 8080, name: http, protocol: TCP }]
              readinessProbe:
                httpGet: { path: /ready, port: http, scheme: HTTP }
                failureThreshold: 3
                periodSeconds: 10
                successThreshold: 1
                timeoutSeconds: 1
              resources: { requests: { cpu: 250m } }
              terminationMessagePath: /dev/termination-log
              terminationMessagePolicy: File
          dnsPolicy: ClusterFirst
          restartPolicy: Always
          schedulerName: default-scheduler
          securityContext: {}
          serviceAccount: api
          serviceAccountName: api
          terminationGracePeriodSeconds: 30
    status: { availableReplicas: 3, conditions: [{ type: Available, status: "True" }] }
  - apiVersion: apps/v1
    kind: ReplicaSet
    metadata:
      name: api-6d4b75cb6d
      namespace: shop
      ownerReferences: [{ apiVersion: apps/v1, kind: Deployment, name: api, controller: true, uid: 5f1e }]
    spec:
      replicas: 3
      template: { metadata: { labels: { app: api } }, spec: { containers: [{ name: api, image: "example/api:2" }] } }
  - apiVersion: autoscaling/v2
    kind: HorizontalPodAutoscaler
    metadata: { name: api, namespace: shop }
    spec:
      scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: api }
      minReplicas: 2
      maxReplicas: 6
      metrics: [{ type: Resource, resource: { name: cpu, target: { type: Utilization, averageUtilization: 70 } } }]
    status: { currentReplicas: 3, desiredReplicas: 3 }
  - apiVersion: policy/v1
    kind: PodDisruptionBudget
    metadata: { name: api, namespace: shop, generation: 1 }
    spec: { maxUnavailable: 1, selector: { matchLabels: { app: api } } }
    status: { disruptionsAllowed: 1 }
