{{- define "dmq-kafka.adminUser" -}}
metadata:
  labels: {{ include "dmq-kafka.strings" .Values.hookLabels | fromYaml | toJson }}
  annotations: {{ include "dmq-kafka.strings" .Values.hookAnnotations | fromYaml | toJson }}
spec:
  restartPolicy: Never
  {{- include "dmq-kafka.pod" . | nindent 2 }}
  containers:
    - name: admin-user
      command: [/bin/sh, -eu, /etc/kafka/chart/admin-user.sh]
      resources: {{ include "dmq-kafka.hookResources" . }}
      env:
        {{- include "dmq-kafka.env" . | nindent 8 }}
        {{- if .Values.scram.tokenSecretName }}
        - {name: HAS_TOKENS, value: "true"}
        {{- end }}
      {{- include "dmq-kafka.container" . | nindent 6 }}
{{- end -}}

{{- /* The Job would wait for a controller. */ -}}
{{- if and (include "dmq-kafka.security" . | fromJson).users (not .Values.quorum.hibernate) -}}
{{- $name := include "dmq-kafka.name" . -}}
{{- $template := include "dmq-kafka.adminUser" . -}}
apiVersion: batch/v1
kind: Job
metadata:
  # A Job's template is immutable, so `kubectl apply` needs a new name for each one.
  name: {{ $name }}-admin-user-{{ sha256sum $template | trunc 8 }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "dmq-kafka.selector" . | nindent 4 }}
    app.kubernetes.io/component: admin-user
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  activeDeadlineSeconds: 1800
  ttlSecondsAfterFinished: 600
  template:
    {{- $template | nindent 4 }}
{{- end }}
