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
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.2.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: dmq-operator
      app.kubernetes.io/instance: dmq-operator
      app.kubernetes.io/component: operator
  # Outgoing traffic is left alone: the address of the Kubernetes API cannot be named here.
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
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.2.0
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
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.2.0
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
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.2.0
rules:
  # Whether the class that a claim waits for exists.
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [get]
  # Whether another release of the operator, which acts on an object, is still there.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get]
  # Whether a volume is tied to one machine.
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get]
  # Whether the machine of a member runs, is being drained, or is gone.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list, watch]
---
# Source: dmq-operator/templates/user-roles.yaml
# Kubernetes adds these rules to its roles view, edit and admin.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dmq-system-dmq-operator-view
  labels:
    app.kubernetes.io/name: dmq-operator
    app.kubernetes.io/instance: dmq-operator
    app.kubernetes.io/component: operator
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.2.0
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [dmq.io]
    resources: [dmqmetadataclusters, dmqmetadataclusters/status, dmqmetadatabackups, dmqmetadatabackups/status]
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
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.2.0
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [dmq.io]
    resources: [dmqmetadataclusters, dmqmetadatabackups]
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
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.2.0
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
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.2.0
rules:
  # The objects themselves: read, and their status written. The spec belongs to the user.
  - apiGroups: [dmq.io]
    resources: [dmqmetadataclusters]
    verbs: [get, list, watch]
  - apiGroups: [dmq.io]
    resources: [dmqmetadataclusters/status]
    verbs: [get, patch]
  # Backups: the schedule makes them and deletes old ones. Their spec belongs to whoever made them.
  - apiGroups: [dmq.io]
    resources: [dmqmetadatabackups]
    verbs: [get, list, watch, create, delete]
  - apiGroups: [dmq.io]
    resources: [dmqmetadatabackups/status]
    verbs: [patch]
  # Children name their object as the owner that blocks its deletion.
  - apiGroups: [dmq.io]
    resources: [dmqmetadataclusters/finalizers]
    verbs: [update]
  # Children by server-side apply. A StatefulSet is deleted without its pods and made again when volumes grow, because its claim
  # templates cannot change.
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [services, serviceaccounts]
    verbs: [get, list, watch, create, patch]
  # Each configuration of the nodes has a ConfigMap, which goes when no pod needs it.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, list, watch, create, patch, delete]
  # Children that can be switched off.
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [get, list, watch, create, patch, delete]
  # Tokens, certificates and accounts are written; Secrets that a spec names are read.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, create, update]
  # For `spec.tls` with the mode CertManager.
  - apiGroups: [cert-manager.io]
    resources: [certificates]
    verbs: [list, create, patch]
  # For `spec.monitoring`.
  - apiGroups: [monitoring.coreos.com]
    resources: [podmonitors, prometheusrules]
    verbs: [get, create, patch, delete]
  # Pods are watched, labelled as controller, and deleted to be replaced. Those that the operator creates do one task.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch, create, patch, delete]
  # Claims hold the data. They are made with their pods, say whose they are, and grow. Those of a member
  # that is replaced are deleted, and with `retentionPolicy.whenScaled: Delete` those of nodes that have left the quorum.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [list, create, patch, delete]
  # Its own Events are written; those of Kubernetes say why pods are not created or do not start.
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
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.2.0
rules:
  # The objects themselves: read, and their status written. The spec belongs to the user.
  - apiGroups: [dmq.io]
    resources: [dmqmetadataclusters]
    verbs: [get, list, watch]
  - apiGroups: [dmq.io]
    resources: [dmqmetadataclusters/status]
    verbs: [get, patch]
  # Backups: the schedule makes them and deletes old ones. Their spec belongs to whoever made them.
  - apiGroups: [dmq.io]
    resources: [dmqmetadatabackups]
    verbs: [get, list, watch, create, delete]
  - apiGroups: [dmq.io]
    resources: [dmqmetadatabackups/status]
    verbs: [patch]
  # Children name their object as the owner that blocks its deletion.
  - apiGroups: [dmq.io]
    resources: [dmqmetadataclusters/finalizers]
    verbs: [update]
  # Children by server-side apply. A StatefulSet is deleted without its pods and made again when volumes grow, because its claim
  # templates cannot change.
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [services, serviceaccounts]
    verbs: [get, list, watch, create, patch]
  # Each configuration of the nodes has a ConfigMap, which goes when no pod needs it.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, list, watch, create, patch, delete]
  # Children that can be switched off.
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [get, list, watch, create, patch, delete]
  # Tokens, certificates and accounts are written; Secrets that a spec names are read.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, create, update]
  # For `spec.tls` with the mode CertManager.
  - apiGroups: [cert-manager.io]
    resources: [certificates]
    verbs: [list, create, patch]
  # For `spec.monitoring`.
  - apiGroups: [monitoring.coreos.com]
    resources: [podmonitors, prometheusrules]
    verbs: [get, create, patch, delete]
  # Pods are watched, labelled as controller, and deleted to be replaced. Those that the operator creates do one task.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch, create, patch, delete]
  # Claims hold the data. They are made with their pods, say whose they are, and grow. Those of a member
  # that is replaced are deleted, and with `retentionPolicy.whenScaled: Delete` those of nodes that have left the quorum.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [list, create, patch, delete]
  # Its own Events are written; those of Kubernetes say why pods are not created or do not start.
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [list, create, patch]
---
# Source: dmq-operator/templates/rbac.yaml
# The Lease by which the operator's pods agree on one that acts.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: dmq-operator-lease
  namespace: dmq-system
  labels:
    app.kubernetes.io/name: dmq-operator
    app.kubernetes.io/instance: dmq-operator
    app.kubernetes.io/component: operator
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.2.0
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
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.2.0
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
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.2.0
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
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.2.0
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
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.2.0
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
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.2.0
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
      # The Lease keeps two pods from acting at the same time.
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
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: operator
          image: "ghcr.io/dmq-io/dmq-operator:0.2.0"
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
            # An operator of an earlier release does not know it, and would refuse a flag.
            - name: DMQ_OPERATOR_IMAGE
              value: "ghcr.io/dmq-io/dmq-operator:0.2.0"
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
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 20m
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
        # A machine takes one of the pods with it, if there are two machines. Only pods of one revision are counted, and only
        # machines that take new pods.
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
# Empty here: the operator fills it. It belongs to the release, so that it goes with it.
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata:
  name: dmq-operator
  namespace: dmq-system
  labels:
    app.kubernetes.io/name: dmq-operator
    app.kubernetes.io/instance: dmq-operator
    app.kubernetes.io/component: operator
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.2.0
---
# Source: dmq-operator/templates/tests/check.yaml
# `helm test`: the kind is served, and a pod of the operator holds the Lease.
apiVersion: v1
kind: Pod
metadata:
  name: dmq-operator-test
  namespace: dmq-system
  labels:
    app.kubernetes.io/name: dmq-operator
    app.kubernetes.io/instance: dmq-operator
    app.kubernetes.io/component: test
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: dmq
    helm.sh/chart: dmq-operator-0.2.0
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  serviceAccountName: dmq-operator
  enableServiceLinks: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    seccompProfile:
      type: RuntimeDefault
  containers:
    - name: check
      image: "ghcr.io/dmq-io/dmq-operator:0.2.0"
      imagePullPolicy: IfNotPresent
      args:
        - check
        - --lease-name=dmq-operator
        - --lease-namespace=dmq-system
        - --namespaces=orders,payments
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: [ALL]
      resources:
        requests:
          cpu: 10m
          memory: 32Mi
        limits:
          memory: 128Mi
