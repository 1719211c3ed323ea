{{- if ((.Values.metrics).podMonitor).enabled -}}
{{- $name := include "dmq-kafka.name" . -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{ include "dmq-kafka.strings" .Values.metrics.podMonitor.labels | fromYaml | toJson }}
spec:
  selector:
    matchLabels:
      {{- include "dmq-kafka.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      relabelings:
        # The dashboard derives this from the job of the quorum.
        - {action: replace, targetLabel: job, replacement: kafka/{{ .Release.Namespace }}/{{ $name }}-meta}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
