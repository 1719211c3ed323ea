{{- $name := include "dmq-kafka.name" . -}}
{{- $security := include "dmq-kafka.security" . | fromJson -}}
# All Services include pods that are not Ready. A broker can lead partitions before it is Ready, and
# only the operator can make it so.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
spec:
  publishNotReadyAddresses: true
  selector:
    {{- include "dmq-kafka.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 9092}
    {{- if $security.secureListener }}
    - {name: secure, port: 9093}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-brokers
  namespace: {{ $.Release.Namespace }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "dmq-kafka.selector" . | nindent 4 }}
  ports:
    - {name: internal, port: 9091}
    - {name: client, port: 9092}
    {{- if $security.secureListener }}
    - {name: secure, port: 9093}
    {{- end }}
{{- $external := .Values.external }}
{{- range $id := until (ternary (int .Values.replicas) 0 $external.enabled) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-{{ $id }}-external
  namespace: {{ $.Release.Namespace }}
  {{- with $external.annotations }}
  annotations: {{ toJson . | replace "{id}" (toString $id) }}
  {{- end }}
spec:
  type: {{ $external.type }}
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $id }}
  ports:
    - name: external
      port: 9094
      {{- if eq $external.type "NodePort" }}
      nodePort: {{ add $external.firstNodePort $id }}
      {{- end }}
    {{- if $security.secureListener }}
    - name: secure
      port: 9095
      {{- if eq $external.type "NodePort" }}
      nodePort: {{ add (include "dmq-kafka.firstSecureNodePort" $) $id }}
      {{- end }}
    {{- end }}
{{- end }}
