apiVersion: v1
kind: Pod
metadata:
  name: {{ .Release.Name }}-test
  namespace: {{ $.Release.Namespace }}
  annotations:
    helm.sh/hook: test
spec:
  restartPolicy: Never
  {{- include "dmq-kafka.pod" . | nindent 2 }}
  containers:
    - name: test
      command: [/bin/sh, -eu, /etc/kafka/chart/test.sh]
      resources: {requests: {cpu: 250m, memory: 256Mi}}
      env:
        {{- include "dmq-kafka.env" . | nindent 8 }}
        - {name: POD_UID, valueFrom: {fieldRef: {fieldPath: metadata.uid}}}
      {{- include "dmq-kafka.container" . | nindent 6 }}
