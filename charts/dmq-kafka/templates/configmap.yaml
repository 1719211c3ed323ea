{{- $name := include "dmq-kafka.name" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
data:
  {{- (.Files.Glob "files/*").AsConfig | nindent 2 }}
