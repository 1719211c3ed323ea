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
# Source: dmq-operator/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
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
# Source: dmq-operator/templates/user-roles.yaml
# Kubernetes aggregates these rules into the built-in view, edit and admin roles.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dmq-system-dmq-operator-view
  labels:
    app.kubernetes.io/name: dmq-operator
    app.kubernetes.io/instance: dmq-operator
    app.kubernetes.io/component: operator
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.7.0
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [dmq.io]
    resources: [dmqmetadataclusters, dmqmetadataclusters/status, dmqmetadatabackups, dmqmetadatabackups/status]
    verbs: [get, list, watch]
  - apiGroups: [dmq.io]
    resources: [dmqtopics, dmqtopics/status, dmqusers, dmqusers/status]
    verbs: [get, list, watch]
---
# Source: dmq-operator/templates/user-roles.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dmq-system-dmq-operator-edit
  labels:
    app.kubernetes.io/name: dmq-operator
    app.kubernetes.io/instance: dmq-operator
    app.kubernetes.io/component: operator
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.7.0
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [dmq.io]
    resources: [dmqmetadataclusters, dmqmetadatabackups, dmqtopics, dmqusers]
    verbs: [create, update, patch, delete, deletecollection]
  - apiGroups: [dmq.io]
    resources: [dmqmetadataclusters/scale]
    verbs: [get, update, patch]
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
    name: dmq-operator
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
---
# Source: dmq-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: dmq-operator
  namespace: payments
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
    name: dmq-operator
    namespace: dmq-system
---
# Source: dmq-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dmq-operator
  namespace: payments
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
    name: dmq-operator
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
    name: dmq-operator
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
  replicas: 2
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
      labels:
        app.kubernetes.io/name: dmq-operator
        app.kubernetes.io/instance: dmq-operator
        app.kubernetes.io/component: operator
    spec:
      serviceAccountName: dmq-operator
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: operator
          image: "ghcr.io/dmq-io/dmq-operator:0.7.0"
          imagePullPolicy: IfNotPresent
          args:
            - --image-repository=ghcr.io/dmq-io/dmq-metadata
            - --postgres-image=docker.io/library/postgres:15
            - --lease-name=dmq-operator
            - --lease-namespace=dmq-system
            - --namespaces=orders,payments
            - --leader-elect=true
            - --lease-seconds=10
            - --concurrency=8
            - --log-level=info
            - --log-format=json
            - --health-port=8081
          env:
            - name: DMQ_OPERATOR_IMAGE
              value: "ghcr.io/dmq-io/dmq-operator:0.7.0"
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
            readOnlyRootFilesystem: true
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 200m
              memory: 64Mi
      tolerations:
        - effect: NoExecute
          key: node.kubernetes.io/not-ready
          operator: Exists
          tolerationSeconds: 30
        - effect: NoExecute
          key: node.kubernetes.io/unreachable
          operator: Exists
          tolerationSeconds: 30
      topologySpreadConstraints:
        # Spread the pods across Kubernetes nodes, so that one failure cannot take down both. Only
        # pods of the same revision and schedulable nodes count towards the skew.
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          matchLabelKeys: [pod-template-hash]
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: dmq-operator
              app.kubernetes.io/instance: dmq-operator
              app.kubernetes.io/component: operator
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
  serviceAccountName: dmq-operator
  enableServiceLinks: false
  securityContext:
    runAsGroup: 65532
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile:
      type: RuntimeDefault
  containers:
    - name: check
      image: "ghcr.io/dmq-io/dmq-operator:0.7.0"
      imagePullPolicy: IfNotPresent
      args:
        - check
        - --lease-name=dmq-operator
        - --lease-namespace=dmq-system
        - --namespaces=orders,payments
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
          - ALL
        readOnlyRootFilesystem: true
      resources:
        requests:
          cpu: 10m
          memory: 32Mi
        limits:
          memory: 128Mi
