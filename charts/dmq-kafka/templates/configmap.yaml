apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  namespace: {{ $.Release.Namespace }}
data:
  {{- (.Files.Glob "files/*").AsConfig | nindent 2 }}
