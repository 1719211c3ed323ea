{{/* What the operator may do where its quorums live, and for what. */}}
{{- define "dmq-operator.rules" -}}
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
{{- end -}}

{{/* What lies outside of namespaces. */}}
{{- define "dmq-operator.clusterRules" -}}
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
{{- end -}}
