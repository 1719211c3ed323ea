{{/* What the pods of the brokers, the hook and the test share, up to their volumes. */}}
{{- define "dmq-kafka.pod" -}}
{{- $name := include "dmq-kafka.name" . -}}
{{- $security := include "dmq-kafka.security" . | fromJson -}}
{{- $context := fromYaml "{runAsNonRoot: true, fsGroupChangePolicy: OnRootMismatch, seccompProfile: {type: RuntimeDefault}}" -}}
{{- if not .Values.openshift -}}
{{- /* The image's user, appuser. */ -}}
{{- $context = merge $context (dict "runAsUser" 1000 "runAsGroup" 1000 "fsGroup" 1000) -}}
{{- end -}}
automountServiceAccountToken: {{ .Values.automountServiceAccountToken | default false }}
enableServiceLinks: false
securityContext: {{ include "dmq-kafka.override" (list $context .Values.podSecurityContext) }}
{{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" "serviceAccountName" }}
{{- with get $.Values $key }}
{{ $key }}: {{ toJson . }}
{{- end }}
{{- end }}
volumes:
  - {name: tmp, emptyDir: {}}
  - {name: chart, configMap: {name: {{ $name }}}}
  - {name: passwords, secret: {secretName: {{ $name }}-passwords, defaultMode: 288}}
  {{- if $security.certificate }}
  # The operator's copy of the last valid certificate.
  - {name: tls, secret: {secretName: {{ $name }}-meta-broker-tls, defaultMode: 288}}
  {{- end }}
  {{- if $security.replication }}
  - {name: replication-tls, secret: {secretName: {{ $name }}-meta-replication-tls, defaultMode: 288}}
  {{- end }}
{{- end -}}

{{/* What their containers share, up to the volume mounts. */}}
{{- define "dmq-kafka.container" -}}
{{- $security := include "dmq-kafka.security" . | fromJson -}}
{{- $context := fromYaml "{allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}" -}}
image: {{ quote .Values.image }}
securityContext: {{ include "dmq-kafka.override" (list $context .Values.containerSecurityContext) }}
# The operator quotes a broker's error from this message.
terminationMessagePolicy: FallbackToLogsOnError
volumeMounts:
  - {name: tmp, mountPath: /tmp}
  - {name: chart, mountPath: /etc/kafka/chart}
  - {name: passwords, mountPath: /etc/kafka/passwords}
  {{- if $security.certificate }}
  - {name: tls, mountPath: /etc/kafka/tls}
  {{- end }}
  {{- if $security.replication }}
  - {name: replication-tls, mountPath: /etc/kafka/replication-tls}
  {{- end }}
{{- end -}}

{{- define "dmq-kafka.env" -}}
- {name: BOOTSTRAP, value: {{ include "dmq-kafka.bootstrap" . | quote }}}
- {name: BROKER_DOMAIN, value: {{ include "dmq-kafka.brokerDomain" . }}}
- {name: CLIENT_PROTOCOL, value: {{ (include "dmq-kafka.security" . | fromJson).loginProtocol }}}
- {name: KAFKA_OPTS, value: -Djava.security.properties=/etc/kafka/chart/java.security}
# For the garbage collector's log. The default directory is read-only.
- {name: LOG_DIR, value: /tmp}
{{- end -}}

{{- define "dmq-kafka.hookResources" -}}
{{- $defaults := fromYaml "{requests: {cpu: 250m, memory: 256Mi}, limits: {memory: 512Mi}}" -}}
{{ mergeOverwrite $defaults (.Values.hookResources | default dict) | toJson }}
{{- end -}}

{{/* The brokers' environment, before `extraEnv`. */}}
{{- define "dmq-kafka.brokerEnv" -}}
{{- $security := include "dmq-kafka.security" . | fromJson -}}
{{ include "dmq-kafka.env" . }}
- {name: KAFKA_HEAP_OPTS, value: "{{ with .Values.heap }}-Xmx{{ trimSuffix "i" . }}{{ else }}-XX:MaxRAMPercentage=50{{ end }}"}
- {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
{{- if $security.secureListener }}
- {name: SECURE_PORT, value: "9093"}
{{- end }}
{{- with .Values.external }}
{{- if .enabled }}
{{- $isNodePort := eq .type "NodePort" }}
- {name: HOST_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
- {name: EXTERNAL_HOST, value: {{ quote .host }}}
- {name: EXTERNAL_PORT, value: "{{ ternary (int .firstNodePort) 9094 $isNodePort }}"}
- {name: EXTERNAL_PORT_STEP, value: "{{ ternary 1 0 $isNodePort }}"}
{{- if $security.secureListener }}
- {name: SECURE_EXTERNAL_PORT, value: "{{ ternary (include "dmq-kafka.firstSecureNodePort" $) 9095 $isNodePort }}"}
{{- end }}
{{- end }}
{{- end }}
{{- if (.Values.metrics).enabled }}
- name: EXPORTER_JAR
  value: {{ .Values.metrics.jar | default "https://repo.maven.apache.org/maven2/io/prometheus/jmx/jmx_prometheus_javaagent/1.0.1/jmx_prometheus_javaagent-1.0.1.jar" | quote }}
- name: EXPORTER_SHA256
  value: {{ .Values.metrics.sha256 | default "7d61f737fd661610ccc14aea79764faa1ea94a340cbc8f0029b3d2edea3d80c1" | lower | quote }}
{{- end }}
{{- end -}}
