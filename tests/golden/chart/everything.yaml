---
# Source: dmq-operator/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: dmq-operator
  namespace: dmq-system
  labels:
    app.kubernetes.io/name: dmq-operator
    app.kubernetes.io/instance: dmq-operator
    app.kubernetes.io/component: operator
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.7.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: dmq-operator
      app.kubernetes.io/instance: dmq-operator
      app.kubernetes.io/component: operator
  # Egress is unrestricted, because the chart does not know the API server's address.
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: health
          protocol: TCP
        - port: 4143
          protocol: TCP
      from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
---
# Source: dmq-operator/templates/poddisruptionbudget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: dmq-operator
  namespace: dmq-system
  labels:
    app.kubernetes.io/name: dmq-operator
    app.kubernetes.io/instance: dmq-operator
    app.kubernetes.io/component: operator
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.7.0
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: dmq-operator
      app.kubernetes.io/instance: dmq-operator
      app.kubernetes.io/component: operator
---
# Source: dmq-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dmq-system-dmq-operator
  labels:
    app.kubernetes.io/name: dmq-operator
    app.kubernetes.io/instance: dmq-operator
    app.kubernetes.io/component: operator
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.7.0
rules:
  # Check whether the StorageClass of a PVC exists and allows expansion.
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [get]
  # Check whether another operator release that manages a custom resource is still running.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get]
  # Read the node affinity of volumes.
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get]
  # Detect Kubernetes nodes that are not ready, cordoned or deleted.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list, watch]
---
# Source: dmq-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: dmq-system-dmq-operator
  labels:
    app.kubernetes.io/name: dmq-operator
    app.kubernetes.io/instance: dmq-operator
    app.kubernetes.io/component: operator
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.7.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: dmq-system-dmq-operator
subjects:
  - kind: ServiceAccount
    name: somebody
    namespace: dmq-system
---
# Source: dmq-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: dmq-operator
  namespace: orders
  labels:
    app.kubernetes.io/name: dmq-operator
    app.kubernetes.io/instance: dmq-operator
    app.kubernetes.io/component: operator
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.7.0
rules:
  # Read the custom resources, and write their finalizer and status. The operator never modifies a
  # spec.
  - apiGroups: [dmq.io]
    resources: [dmqmetadataclusters]
    verbs: [get, list, watch, patch]
  - apiGroups: [dmq.io]
    resources: [dmqmetadataclusters/status]
    verbs: [get, patch]
  # Create scheduled backups, record each backup's result in an annotation, and delete expired ones.
  - apiGroups: [dmq.io]
    resources: [dmqmetadatabackups]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [dmq.io]
    resources: [dmqmetadatabackups/status]
    verbs: [patch]
  # Read topics and users, and write their finalizer and status.
  - apiGroups: [dmq.io]
    resources: [dmqtopics, dmqusers]
    verbs: [get, list, watch, patch]
  - apiGroups: [dmq.io]
    resources: [dmqtopics/status, dmqusers/status]
    verbs: [patch]
  # Required to set blockOwnerDeletion on owned resources.
  - apiGroups: [dmq.io]
    resources: [dmqmetadataclusters/finalizers]
    verbs: [update]
  # Owned resources are managed with server-side apply. Volume claim templates are immutable, so
  # volume expansion deletes the StatefulSet, orphaning its pods, and recreates it.
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [services, serviceaccounts]
    verbs: [get, list, watch, create, patch]
  # Each version of the node config has its own ConfigMap, which is deleted once no pod uses it.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, list, watch, create, patch, delete]
  # Optional resources, deleted when they are disabled in the spec.
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [get, list, watch, create, patch, delete]
  # Write tokens, certificates and accounts, and read the Secrets that a spec references. Their
  # metadata is watched instead of polled.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, list, watch, create, update]
  # For `spec.tls` in CertManager mode.
  - apiGroups: [cert-manager.io]
    resources: [certificates]
    verbs: [list, create, patch]
  # Have a certificate renewed before its CA expires.
  - apiGroups: [cert-manager.io]
    resources: [certificates/status]
    verbs: [patch]
  # For `spec.monitoring`.
  - apiGroups: [monitoring.coreos.com]
    resources: [podmonitors, prometheusrules]
    verbs: [get, create, patch, delete]
  # Watch pods, label the controller, delete pods to restart them, and create one-off task pods.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch, create, patch, delete]
  # Mark the pod of an unresponsive member as not Ready, which takes it out of the Services, and
  # set the readiness gate of Kafka brokers' pods.
  - apiGroups: [""]
    resources: [pods/status]
    verbs: [patch]
  # Replace the outdated pods of Kafka brokers.
  - apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
  # Create, label and expand PVCs. Delete them when a member is replaced, or after a scale-down with
  # `retentionPolicy.whenScaled: Delete`.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [list, watch, create, patch, delete]
  # Publish Events, and read those that explain why a pod was not created or has not started.
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [list, create, patch]
  # OpenShift requires permission to delete a resource in order to change its owner references. The
  # operator does that when it adopts a resource or the retention policy changes.
  - apiGroups: [""]
    resources: [secrets, services, serviceaccounts]
    verbs: [delete]
  - apiGroups: [cert-manager.io]
    resources: [certificates]
    verbs: [delete]
---
# Source: dmq-operator/templates/rbac.yaml
# Access to the leader election Lease.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: dmq-operator-lease
  namespace: dmq-system
  labels:
    app.kubernetes.io/name: dmq-operator
    app.kubernetes.io/instance: dmq-operator
    app.kubernetes.io/component: operator
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.7.0
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [dmq-operator]
    verbs: [get, list, watch, update, patch]
---
# Source: dmq-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dmq-operator
  namespace: orders
  labels:
    app.kubernetes.io/name: dmq-operator
    app.kubernetes.io/instance: dmq-operator
    app.kubernetes.io/component: operator
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.7.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: dmq-operator
subjects:
  - kind: ServiceAccount
    name: somebody
    namespace: dmq-system
---
# Source: dmq-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dmq-operator-lease
  namespace: dmq-system
  labels:
    app.kubernetes.io/name: dmq-operator
    app.kubernetes.io/instance: dmq-operator
    app.kubernetes.io/component: operator
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.7.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: dmq-operator-lease
subjects:
  - kind: ServiceAccount
    name: somebody
    namespace: dmq-system
---
# Source: dmq-operator/templates/service.yaml
apiVersion: v1
kind: Service
metadata:
  name: dmq-operator-metrics
  namespace: dmq-system
  labels:
    app.kubernetes.io/name: dmq-operator
    app.kubernetes.io/instance: dmq-operator
    app.kubernetes.io/component: operator
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.7.0
    release: prometheus
  annotations:
    prometheus.io/scrape: "true"
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: dmq-operator
    app.kubernetes.io/instance: dmq-operator
    app.kubernetes.io/component: operator
  ports:
    - name: metrics
      port: 8081
      targetPort: health
      protocol: TCP
      appProtocol: http
---
# Source: dmq-operator/templates/deployment.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dmq-operator
  namespace: dmq-system
  labels:
    app.kubernetes.io/name: dmq-operator
    app.kubernetes.io/instance: dmq-operator
    app.kubernetes.io/component: operator
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.7.0
spec:
  replicas: 3
  selector:
    matchLabels:
      app.kubernetes.io/name: dmq-operator
      app.kubernetes.io/instance: dmq-operator
      app.kubernetes.io/component: operator
  strategy:
    type: RollingUpdate
    rollingUpdate:
      # Surging is safe, because only the Lease holder reconciles.
      maxSurge: 1
      maxUnavailable: 1
  template:
    metadata:
      annotations:
        kubectl.kubernetes.io/default-container: operator
        note: "1"
      labels:
        team: data
        app.kubernetes.io/name: dmq-operator
        app.kubernetes.io/instance: dmq-operator
        app.kubernetes.io/component: operator
    spec:
      serviceAccountName: somebody
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000680000
        seccompProfile:
          type: RuntimeDefault
      imagePullSecrets:
        - name: registry
      containers:
        - name: operator
          image: "registry.example:5000/dmq/operator@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
          imagePullPolicy: Always
          args:
            - --image-repository=registry.example:5000/dmq/metadata
            - --postgres-image=registry.example:5000/postgres:17
            - --lease-name=dmq-operator
            - --lease-namespace=dmq-system
            - --namespaces=orders
            - --leader-elect=true
            - --lease-seconds=30
            - --concurrency=2
            - --log-level=info,kube=debug
            - --log-format=text
            - --health-port=8081
            - --omit-user-ids=true
            - --cluster-domain=k8s.example
          env:
            - name: DMQ_OPERATOR_IMAGE
              value: "registry.example:5000/dmq/operator@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
            - name: HTTPS_PROXY
              value: "http://proxy.example:3128"
            - name: NO_PROXY
              value: ".svc,10.0.0.0/8"
            - name: DMQ_OPERATOR_STS_ENDPOINT
              value: "https://sts.example"
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
          ports:
            - name: health
              containerPort: 8081
              protocol: TCP
          livenessProbe:
            httpGet:
              path: /livez
              port: health
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          readinessProbe:
            httpGet:
              path: /readyz
              port: health
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: false
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 1
              memory: 64Mi
      nodeSelector:
        kubernetes.io/os: linux
      tolerations:
        - key: control
          operator: Exists
        - effect: NoExecute
          key: node.kubernetes.io/not-ready
          operator: Exists
          tolerationSeconds: 30
        - effect: NoExecute
          key: node.kubernetes.io/unreachable
          operator: Exists
          tolerationSeconds: 30
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: pool
                operator: In
                values:
                - control
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
      priorityClassName: system-cluster-critical
---
# Source: dmq-operator/templates/lease.yaml
# The operator fills in the spec. The chart creates the Lease so that `helm uninstall` removes it.
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata:
  name: dmq-operator
  namespace: dmq-system
  labels:
    app.kubernetes.io/name: dmq-operator
    app.kubernetes.io/instance: dmq-operator
    app.kubernetes.io/component: operator
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.7.0
---
# Source: dmq-operator/templates/podmonitor.yaml
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: dmq-operator
  namespace: dmq-system
  labels:
    app.kubernetes.io/name: dmq-operator
    app.kubernetes.io/instance: dmq-operator
    app.kubernetes.io/component: operator
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.7.0
    release: prometheus
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: dmq-operator
      app.kubernetes.io/instance: dmq-operator
      app.kubernetes.io/component: operator
  podMetricsEndpoints:
    # Keep the quorum's `namespace` label instead of overwriting it with the operator's.
    - port: health
      honorLabels: true
---
# Source: dmq-operator/templates/tests/check.yaml
# Run by `helm test`. Checks that the CRD is installed and that an operator pod holds the Lease.
apiVersion: v1
kind: Pod
metadata:
  name: dmq-operator-test
  namespace: dmq-system
  labels:
    app.kubernetes.io/name: dmq-operator
    app.kubernetes.io/instance: dmq-operator
    app.kubernetes.io/component: test
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.7.0
    # A sidecar that never exits would keep `helm test` waiting.
    sidecar.istio.io/inject: "false"
  annotations:
    linkerd.io/inject: disabled
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  serviceAccountName: somebody
  enableServiceLinks: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 1000680000
    seccompProfile:
      type: RuntimeDefault
  imagePullSecrets:
    - name: registry
  containers:
    - name: check
      image: "registry.example:5000/dmq/operator@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
      imagePullPolicy: Always
      args:
        - check
        - --lease-name=dmq-operator
        - --lease-namespace=dmq-system
        - --namespaces=orders
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
          - ALL
        readOnlyRootFilesystem: false
      resources:
        requests:
          cpu: 10m
          memory: 32Mi
        limits:
          memory: 128Mi
  nodeSelector:
    kubernetes.io/os: linux
  tolerations:
    - key: control
      operator: Exists
