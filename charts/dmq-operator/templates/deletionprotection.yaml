{{- /* Kubernetes has this kind since 1.30. `helm template` knows it only with --api-versions. */ -}}
{{- /* Whoever makes the roles makes this too: both lie outside of namespaces. */ -}}
{{- if and .Values.rbac.create (.Capabilities.APIVersions.Has "admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy") }}
{{- $name := printf "%s-deletion-protection" (include "dmq-operator.clusterName" .) }}
# Refuses to delete a DmqMetadataCluster with spec.deletionProtection. A finalizer would only leave it in a deletion that cannot be
# taken back.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "dmq-operator.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [dmq.io]
        apiVersions: ["*"]
        resources: [dmqmetadataclusters]
        operations: [DELETE]
  validations:
    # With a namespace, pods and volumes are deleted all the same.
    - expression: >-
        !has(oldObject.spec.deletionProtection) || !oldObject.spec.deletionProtection
        || has(namespaceObject.metadata.deletionTimestamp)
      messageExpression: >-
        'DmqMetadataCluster ' + oldObject.metadata.name
        + ' is protected: set spec.deletionProtection to false before you delete it'
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "dmq-operator.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
{{- end }}
