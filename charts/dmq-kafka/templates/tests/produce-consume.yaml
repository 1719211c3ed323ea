{{- $name := include "dmq-kafka.name" . -}}
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-test
  namespace: {{ $.Release.Namespace }}
  labels: {{ include "dmq-kafka.strings" .Values.hookLabels | fromYaml | toJson }}
  annotations:
    helm.sh/hook: test
    {{- include "dmq-kafka.strings" .Values.hookAnnotations | indent 4 }}
spec:
  restartPolicy: Never
  {{- include "dmq-kafka.pod" . | nindent 2 }}
  containers:
    - name: test
      command: [/bin/sh, -eu, /etc/kafka/chart/test.sh]
      resources: {{ include "dmq-kafka.hookResources" . }}
      env:
        {{- include "dmq-kafka.env" . | nindent 8 }}
        - {name: POD_UID, valueFrom: {fieldRef: {fieldPath: metadata.uid}}}
      {{- include "dmq-kafka.container" . | nindent 6 }}
