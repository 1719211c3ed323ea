apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  namespace: {{ $.Release.Namespace }}
spec:
  replicas: {{ int .Values.replicas }}
  serviceName: {{ .Release.Name }}-brokers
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
        dmq.io/broker-of: {{ .Release.Name }}-meta
        dmq.io/safe-stop: "true"
      annotations:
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
        - {name: quorum, configMap: {name: {{ .Release.Name }}-meta-kafka}}
        - {name: quorum-tls, secret: {secretName: {{ .Release.Name }}-meta-kafka, defaultMode: 288}}
        - name: pod
          downwardAPI:
            items:
              - {path: zone, fieldRef: {fieldPath: "metadata.annotations['dmq.io/zone']"}}
              - {path: server.properties, fieldRef: {fieldPath: "metadata.annotations['dmq.io/server-properties']"}}
      containers:
        - name: kafka
          command: [/bin/sh, -eu, /etc/kafka/chart/broker.sh]
          env:
            {{- include "dmq-kafka.env" . | nindent 12 }}
            - {name: KAFKA_HEAP_OPTS, value: "-XX:MaxRAMPercentage=50"}
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            {{- with .Values.external }}
            {{- if .enabled }}
            {{- $isNodePort := eq .type "NodePort" }}
            - {name: HOST_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
            - {name: EXTERNAL_HOST, value: {{ quote .host }}}
            - {name: EXTERNAL_PORT, value: "{{ ternary (int .firstNodePort) 9094 $isNodePort }}"}
            - {name: EXTERNAL_PORT_STEP, value: "{{ ternary 1 0 $isNodePort }}"}
            {{- end }}
            {{- end }}
          ports:
            - {name: internal, containerPort: 9091}
            - {name: client, containerPort: 9092}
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
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
