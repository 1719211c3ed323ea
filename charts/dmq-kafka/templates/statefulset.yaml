{{- $name := include "dmq-kafka.name" . -}}
{{- $security := include "dmq-kafka.security" . | fromJson -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  annotations:
    # Tells apart several aliases of this chart in one release.
    dmq.io/chart: {{ .Chart.Name }}
    dmq.io/broker-revision: {{ include "dmq-kafka.revision" . | quote }}
    # Where Helm cannot check a change of this, the operator does.
    dmq.io/client-protocol: {{ $security.protocol }}
spec:
  replicas: {{ int .Values.replicas }}
  serviceName: {{ $name }}-brokers
  podManagementPolicy: Parallel
  # The operator replaces the pods, whenever the controller says that one may stop.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels:
      {{- include "dmq-kafka.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "dmq-kafka.selector" . | nindent 8 }}
        dmq.io/broker-of: {{ $name }}-meta
        dmq.io/safe-stop: "true"
        {{- include "dmq-kafka.strings" .Values.podLabels | indent 8 }}
      annotations:
        {{- include "dmq-kafka.strings" .Values.podAnnotations | indent 8 }}
        kubectl.kubernetes.io/default-container: kafka
        {{- with $security.certificate }}
        # Naming another Secret is an update that `kubectl dmq wait` must see at once.
        dmq.io/kafka-certificate: {{ quote . }}
        {{- end }}
        checksum/config: {{ include (print .Template.BasePath "/configmap.yaml") . | sha256sum }}
        # Not in the ConfigMap, or a bad update would reach the old pods whose containers restart.
        dmq.io/server-properties: |
          {{- include "dmq-kafka.properties" . | nindent 10 }}
    spec:
      readinessGates:
        - conditionType: dmq.io/in-sync
      # Time for a controlled shutdown, which moves leadership to the other brokers.
      terminationGracePeriodSeconds: 120
      {{- with .Values.affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      topologySpreadConstraints:
        {{- range .Values.topologySpreadConstraints }}
        - {{ toJson . }}
        {{- else }}
        {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "dmq-kafka.selector" $ | nindent 14 }}
        {{- end }}
        {{- end }}
      {{- include "dmq-kafka.pod" . | nindent 6 }}
        - {name: quorum, configMap: {name: {{ $name }}-meta-kafka}}
        - {name: quorum-tls, secret: {secretName: {{ $name }}-meta-kafka, defaultMode: 288}}
        {{- with .Values.scram.tokenSecretName }}
        - {name: tokens, secret: {secretName: {{ quote . }}, defaultMode: 288, items: [{key: secret-key, path: secret-key}]}}
        {{- end }}
        {{- with .Values.tls.clientCaSecretName }}
        - {name: client-ca, secret: {secretName: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}]}}
        {{- end }}
        - name: pod
          downwardAPI:
            items:
              - {path: zone, fieldRef: {fieldPath: "metadata.annotations['dmq.io/zone']"}}
              - {path: server.properties, fieldRef: {fieldPath: "metadata.annotations['dmq.io/server-properties']"}}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
      {{- with .Values.initContainers }}
      initContainers: {{ toJson . }}
      {{- end }}
      containers:
        - name: kafka
          command: [/bin/sh, -eu, /etc/kafka/chart/broker.sh]
          env:
            {{- $overridden := list }}
            {{- range .Values.extraEnv }}
            {{- $overridden = append $overridden .name }}
            {{- end }}
            {{- range include "dmq-kafka.brokerEnv" . | fromYamlArray }}
            {{- if not (has .name $overridden) }}
            - {{ toJson . }}
            {{- end }}
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - {name: internal, containerPort: 9091}
            - {name: client, containerPort: 9092}
            {{- if $security.secureListener }}
            - {name: secure, containerPort: 9093}
            {{- end }}
            {{- if (.Values.metrics).enabled }}
            - {name: metrics, containerPort: 9404}
            {{- end }}
          # A broker opens its ports once the controller has unfenced it. Recovering large logs after
          # a crash is slow, so allow 30 minutes.
          startupProbe: {tcpSocket: {port: internal}, periodSeconds: 2, failureThreshold: 900}
          readinessProbe: {tcpSocket: {port: internal}, timeoutSeconds: 5}
          livenessProbe: {tcpSocket: {port: internal}, timeoutSeconds: 5, failureThreshold: 6}
          resources: {{ toJson .Values.resources }}
          {{- include "dmq-kafka.container" . | nindent 10 }}
            - {name: data, mountPath: /var/lib/kafka/data}
            - {name: quorum, mountPath: /etc/kafka/dmq}
            - {name: quorum-tls, mountPath: /etc/kafka/dmq-tls}
            - {name: pod, mountPath: /etc/kafka/pod}
            {{- if .Values.scram.tokenSecretName }}
            - {name: tokens, mountPath: /etc/kafka/tokens}
            {{- end }}
            {{- if .Values.tls.clientCaSecretName }}
            - {name: client-ca, mountPath: /etc/kafka/client-ca}
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
        {{- range .Values.sidecars }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
        {{- if $security.replication }}
        # This template is immutable, so Kubernetes rejects a change even where Helm cannot check it.
        annotations: {dmq.io/encrypted-replication: "true"}
        {{- end }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
