{{- define "dmq-kafka.selector" -}}
app.kubernetes.io/name: kafka
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "dmq-kafka.protocol" -}}
{{ ternary "SASL_" "" .Values.scram.enabled }}{{ ternary "PLAINTEXT" "SSL" (empty .Values.tls.secretName) }}
{{- end -}}

{{- define "dmq-kafka.bootstrap" -}}
{{ .Release.Name }}.{{ .Release.Namespace }}.svc:9092
{{- end -}}

{{/* What the pods of the brokers, the hook and the test share, up to their volumes. */}}
{{- define "dmq-kafka.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  # The image's user, appuser.
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $key }}
{{ $key }}: {{ toJson . }}
{{- end }}
{{- end }}
volumes:
  - {name: tmp, emptyDir: {}}
  - {name: chart, configMap: {name: {{ .Release.Name }}}}
  - {name: passwords, secret: {secretName: {{ .Release.Name }}-passwords, defaultMode: 288}}
  {{- with .Values.tls.secretName }}
  - {name: tls, secret: {secretName: {{ quote . }}, defaultMode: 288}}
  {{- end }}
{{- end -}}

{{/* What their containers share, up to the volume mounts. */}}
{{- define "dmq-kafka.container" -}}
image: {{ quote .Values.image }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
volumeMounts:
  - {name: tmp, mountPath: /tmp}
  - {name: chart, mountPath: /etc/kafka/chart}
  - {name: passwords, mountPath: /etc/kafka/passwords}
  {{- if .Values.tls.secretName }}
  - {name: tls, mountPath: /etc/kafka/tls}
  {{- end }}
{{- end -}}

{{- define "dmq-kafka.env" -}}
- {name: BOOTSTRAP, value: {{ include "dmq-kafka.bootstrap" . | quote }}}
- {name: BROKER_DOMAIN, value: {{ .Release.Name }}-brokers.{{ .Release.Namespace }}.svc}
- {name: CLIENT_PROTOCOL, value: {{ include "dmq-kafka.protocol" . }}}
- {name: KAFKA_OPTS, value: -Djava.security.properties=/etc/kafka/chart/java.security}
# For the garbage collector's log. The default directory is read-only.
- {name: LOG_DIR, value: /tmp}
{{- end -}}
