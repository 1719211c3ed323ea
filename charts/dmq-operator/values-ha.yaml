# High-availability values. The two operator pods never share a Kubernetes node, and run in
# different zones where possible:
#
#   helm install dmq-operator charts/dmq-operator --namespace dmq-system --create-namespace --values charts/dmq-operator/values-ha.yaml
replicaCount: 2

podDisruptionBudget:
  enabled: true

affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: dmq-operator
            app.kubernetes.io/component: operator

topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels:
        app.kubernetes.io/name: dmq-operator
        app.kubernetes.io/component: operator

resources:
  requests:
    cpu: 200m
    memory: 64Mi
  limits:
    memory: 256Mi
