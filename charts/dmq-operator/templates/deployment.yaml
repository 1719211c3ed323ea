{{- $replicas := int (include "dmq-operator.replicas" .) }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "dmq-operator.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "dmq-operator.labels" . | nindent 4 }}
spec:
  replicas: {{ $replicas }}
  selector:
    matchLabels:
      {{- include "dmq-operator.selectorLabels" . | nindent 6 }}
  strategy:
    type: RollingUpdate
    rollingUpdate:
      # Surging is safe, because only the Lease holder reconciles.
      maxSurge: 1
      {{- /* With one pod per Kubernetes node, a surge pod may not fit until an old one exits. */}}
      maxUnavailable: {{ if gt $replicas 1 }}1{{ else }}0{{ end }}
  template:
    metadata:
      annotations:
        kubectl.kubernetes.io/default-container: operator
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      labels:
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- include "dmq-operator.selectorLabels" . | nindent 8 }}
    spec:
      serviceAccountName: {{ include "dmq-operator.serviceAccountName" . }}
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        {{- include "dmq-operator.podSecurityContext" . | nindent 8 }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ . }}
        {{- end }}
      {{- end }}
      containers:
        - name: operator
          image: {{ include "dmq-operator.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - --image-repository={{ .Values.defaults.nodeRepository }}
            - --postgres-image={{ .Values.defaults.postgresImage }}
            {{- include "dmq-operator.leaseArguments" . | nindent 12 }}
            - --leader-elect={{ .Values.leaderElection.enabled }}
            - --lease-seconds={{ .Values.leaderElection.leaseSeconds }}
            - --concurrency={{ .Values.concurrency }}
            - --log-level={{ .Values.log.level }}
            - --log-format={{ .Values.log.format }}
            - --health-port=8081
            {{- if .Values.openshift }}
            - --omit-user-ids=true
            {{- end }}
            {{- with .Values.clusterDomain }}
            - --cluster-domain={{ . }}
            {{- end }}
          env:
            - name: DMQ_OPERATOR_IMAGE
              value: {{ include "dmq-operator.image" . | quote }}
            {{- with (.Values.objectStores).httpsProxy }}
            - name: HTTPS_PROXY
              value: {{ . | replace "$" "$$" | quote }}
            {{- end }}
            {{- with (.Values.objectStores).noProxy }}
            - name: NO_PROXY
              value: {{ . | quote }}
            {{- end }}
            {{- with (.Values.objectStores).stsEndpoint }}
            - name: DMQ_OPERATOR_STS_ENDPOINT
              value: {{ . | quote }}
            {{- end }}
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
          ports:
            - name: health
              containerPort: 8081
              protocol: TCP
          livenessProbe:
            httpGet:
              path: /livez
              port: health
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          readinessProbe:
            httpGet:
              path: /readyz
              port: health
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          securityContext:
            {{- include "dmq-operator.securityContext" . | nindent 12 }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      tolerations:
        {{- include "dmq-operator.tolerations" . | nindent 8 }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        {{- with .Values.topologySpreadConstraints }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        # Spread the pods across Kubernetes nodes, so that one failure cannot take down both. Only
        # pods of the same revision and schedulable nodes count towards the skew.
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          matchLabelKeys: [pod-template-hash]
          labelSelector:
            matchLabels:
              {{- include "dmq-operator.selectorLabels" . | nindent 14 }}
        {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
