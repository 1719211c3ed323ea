{{- if .Values.scram.enabled -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-admin-user
  namespace: {{ $.Release.Namespace }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  activeDeadlineSeconds: 1800
  template:
    spec:
      restartPolicy: Never
      {{- include "dmq-kafka.pod" . | nindent 6 }}
      containers:
        - name: admin-user
          command: [/bin/sh, -eu, /etc/kafka/chart/admin-user.sh]
          resources: {requests: {cpu: 250m, memory: 256Mi}}
          env:
            {{- include "dmq-kafka.env" . | nindent 12 }}
          {{- include "dmq-kafka.container" . | nindent 10 }}
{{- end }}
