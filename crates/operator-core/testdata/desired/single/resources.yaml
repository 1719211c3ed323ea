---
apiVersion: v1
data:
  node.yaml: |
    # Written by dmq-operator from the DmqMetadataCluster that owns this: a change here is overwritten.
    auth:
      admin-token-file: /etc/dmq-token/token
    dmq:
      kraft:
        cluster:
          id: bxwrNJ8OSleNIQxL5af5EA
          nodes:
          - host: meta-0.meta-raft.queue.svc.cluster.local
            id: 1
            port: 9093
        raft:
          election-timeout-ms: 1000
          heartbeat-interval-ms: 150
          log-dir: /var/lib/dmq/log
          snapshot-bytes: 20971520
    log:
      format: json
    management:
      port: 8090
    server:
      port: 8080
    store:
      url: postgres:///dmq?host=/run/dmq-postgres&user=dmq
kind: ConfigMap
metadata:
  annotations:
    dmq.io/addresses: 49866bb58099195e
  labels:
    app.kubernetes.io/component: metadata
    app.kubernetes.io/instance: meta
    app.kubernetes.io/managed-by: dmq-operator
    app.kubernetes.io/name: dmq-metadata
  name: meta-config-5ef5600f668aa941
  namespace: queue
  ownerReferences:
  - apiVersion: dmq.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: DmqMetadataCluster
    name: meta
    uid: 6f1c2b34-9f0e-4a57-8d21-0c4be5a7f910
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/component: metadata
    app.kubernetes.io/instance: meta
    app.kubernetes.io/managed-by: dmq-operator
    app.kubernetes.io/name: dmq-metadata
  name: meta-metadata
  namespace: queue
  ownerReferences:
  - apiVersion: dmq.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: DmqMetadataCluster
    name: meta
    uid: 6f1c2b34-9f0e-4a57-8d21-0c4be5a7f910
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: metadata
    app.kubernetes.io/instance: meta
    app.kubernetes.io/managed-by: dmq-operator
    app.kubernetes.io/name: dmq-metadata
  name: meta-raft
  namespace: queue
  ownerReferences:
  - apiVersion: dmq.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: DmqMetadataCluster
    name: meta
    uid: 6f1c2b34-9f0e-4a57-8d21-0c4be5a7f910
spec:
  clusterIP: None
  ports:
  - appProtocol: kubernetes.io/h2c
    name: raft
    port: 9093
    protocol: TCP
    targetPort: raft
  - appProtocol: http
    name: rest
    port: 8080
    protocol: TCP
    targetPort: rest
  - appProtocol: http
    name: management
    port: 8090
    protocol: TCP
    targetPort: management
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/instance: meta
    app.kubernetes.io/name: dmq-metadata
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: metadata
    app.kubernetes.io/instance: meta
    app.kubernetes.io/managed-by: dmq-operator
    app.kubernetes.io/name: dmq-metadata
  name: meta
  namespace: queue
  ownerReferences:
  - apiVersion: dmq.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: DmqMetadataCluster
    name: meta
    uid: 6f1c2b34-9f0e-4a57-8d21-0c4be5a7f910
spec:
  ports:
  - appProtocol: http
    name: rest
    port: 8080
    protocol: TCP
    targetPort: rest
  publishNotReadyAddresses: false
  selector:
    app.kubernetes.io/instance: meta
    app.kubernetes.io/name: dmq-metadata
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: metadata
    app.kubernetes.io/instance: meta
    app.kubernetes.io/managed-by: dmq-operator
    app.kubernetes.io/name: dmq-metadata
  name: meta-controller
  namespace: queue
  ownerReferences:
  - apiVersion: dmq.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: DmqMetadataCluster
    name: meta
    uid: 6f1c2b34-9f0e-4a57-8d21-0c4be5a7f910
spec:
  ports:
  - appProtocol: http
    name: rest
    port: 8080
    protocol: TCP
    targetPort: rest
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/instance: meta
    app.kubernetes.io/name: dmq-metadata
    dmq.io/controller: "true"
  type: ClusterIP
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/component: metadata
    app.kubernetes.io/instance: meta
    app.kubernetes.io/managed-by: dmq-operator
    app.kubernetes.io/name: dmq-metadata
  name: meta
  namespace: queue
  ownerReferences:
  - apiVersion: dmq.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: DmqMetadataCluster
    name: meta
    uid: 6f1c2b34-9f0e-4a57-8d21-0c4be5a7f910
spec:
  minReadySeconds: 5
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 1
  revisionHistoryLimit: 10
  selector:
    matchLabels:
      app.kubernetes.io/instance: meta
      app.kubernetes.io/name: dmq-metadata
  serviceName: meta-raft
  template:
    metadata:
      annotations:
        dmq.io/config-hash: 5ef5600f668aa941
        kubectl.kubernetes.io/default-container: dmq-metadata
      labels:
        app.kubernetes.io/component: metadata
        app.kubernetes.io/instance: meta
        app.kubernetes.io/managed-by: dmq-operator
        app.kubernetes.io/name: dmq-metadata
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/instance: meta
                  app.kubernetes.io/name: dmq-metadata
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: false
      containers:
      - args:
        - serve
        - --config
        - /etc/dmq/node.yaml
        env:
        - name: DMQ_KRAFT_POD_INDEX
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
        - name: DMQ_SERVER_CONTROLLER_PORT
          value: "8091"
        - name: DMQ_INSECURE
          value: "true"
        image: ghcr.io/dmq-io/dmq-metadata:0.1.0
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: management
            scheme: HTTP
          periodSeconds: 10
          timeoutSeconds: 5
        name: dmq-metadata
        ports:
        - containerPort: 8080
          name: rest
          protocol: TCP
        - containerPort: 9093
          name: raft
          protocol: TCP
        - containerPort: 8090
          name: management
          protocol: TCP
        - containerPort: 8091
          name: controller
          protocol: TCP
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /readyz
            port: management
            scheme: HTTP
          periodSeconds: 1
          timeoutSeconds: 3
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 1800
          httpGet:
            path: /livez
            port: management
            scheme: HTTP
          periodSeconds: 1
          timeoutSeconds: 3
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /etc/dmq
          name: config
          readOnly: true
        - mountPath: /etc/dmq-token
          name: operator-token
          readOnly: true
        - mountPath: /var/lib/dmq/log
          name: log
        - mountPath: /tmp
          name: tmp
        - mountPath: /run/dmq-postgres
          name: postgres-socket
      enableServiceLinks: false
      initContainers:
      - args:
        - format
        - --if-empty
        - --config
        - /etc/dmq/node.yaml
        env:
        - name: DMQ_KRAFT_POD_INDEX
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
        image: ghcr.io/dmq-io/dmq-metadata:0.1.0
        imagePullPolicy: IfNotPresent
        name: format
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /etc/dmq
          name: config
          readOnly: true
        - mountPath: /var/lib/dmq/log
          name: log
      - command:
        - /bin/sh
        - -c
        - |
          # Runs PostgreSQL and never ends by itself: a sidecar that is down makes its pod NotReady and, at the
          # start of a pod, holds the node back. The database is a copy of what the node knows: while it is away
          # the node votes, leads and serves, and an empty one is filled again.
          set -u
          say() { echo "sidecar: $*" >&2; }

          major=${PG_MAJOR:-$(postgres --version | sed 's/^[^0-9]*//; s/[^0-9].*$//')}
          PATH=$PATH:/usr/lib/postgresql/$major/bin
          # A new major version starts empty beside the old one.
          PGDATA=$DATA_ROOT/pgdata-$major
          export PATH PGDATA

          stopping=
          child=
          stop() {
            stopping=yes
            # SIGINT is PostgreSQL's fast shutdown.
            [ -z "$child" ] || kill -INT "$child" 2>/dev/null
          }
          trap stop TERM INT

          # The directory gets its name in the last step: one that was begun and not finished is never taken for
          # a database. Nobody but the pod reaches the socket, so nobody is asked for a password.
          initialise() {
            say "making $PGDATA"
            rm -rf "$PGDATA" "$PGDATA.new" &&
              initdb -D "$PGDATA.new" -U postgres $POSTGRES_INITDB_ARGS \
                --auth-local="$POSTGRES_HOST_AUTH_METHOD" --auth-host=reject &&
              printf 'CREATE ROLE dmq LOGIN;\nCREATE DATABASE dmq OWNER dmq;\n' |
              postgres --single -D "$PGDATA.new" -c exit_on_error=on postgres &&
              mv "$PGDATA.new" "$PGDATA"
          }

          # Starts the server and waits for its end. A stop is repeated until it is heard: a server that has just
          # been started does not listen to signals yet. Parallel queries share memory through files of the volume:
          # a container has 64 MiB in /dev/shm, and more there would count as memory of the container.
          serve() {
            chmod 0700 "$PGDATA"
            postgres -D "$PGDATA" -c listen_addresses= -c unix_socket_directories="$SOCKET_DIR" \
              -c dynamic_shared_memory_type=mmap &
            child=$!
            while kill -0 "$child" 2>/dev/null; do
              if [ -z "$stopping" ]; then
                wait "$child"
                code=$?
              else
                kill -INT "$child" 2>/dev/null
                sleep 0.1
              fi
            done
            child=
            [ -n "$stopping" ] || say "PostgreSQL ended with code $code"
          }

          delay=1
          while [ -z "$stopping" ]; do
            began=$(date +%s)
            if [ -s "$PGDATA/PG_VERSION" ] || initialise; then
              [ -n "$stopping" ] || serve
            fi
            [ -z "$stopping" ] || break
            [ $(($(date +%s) - began)) -lt 60 ] || delay=1
            say "starting it again in $delay s"
            sleep "$delay" &
            pause=$!
            wait "$pause"
            kill "$pause" 2>/dev/null
            delay=$((delay * 2))
            [ "$delay" -le 30 ] || delay=30
          done
          say "stopped"
        env:
        - name: DATA_ROOT
          value: /var/lib/dmq/data
        - name: SOCKET_DIR
          value: /var/run/postgresql
        - name: POSTGRES_HOST_AUTH_METHOD
          value: trust
        - name: POSTGRES_INITDB_ARGS
          value: --data-checksums --locale=C --encoding=UTF8
        image: docker.io/library/postgres:15
        imagePullPolicy: IfNotPresent
        name: postgres
        restartPolicy: Always
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
          runAsGroup: 999
          runAsUser: 999
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /var/lib/dmq/data
          name: data
        - mountPath: /var/run/postgresql
          name: postgres-socket
        - mountPath: /tmp
          name: postgres-tmp
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: meta-metadata
      terminationGracePeriodSeconds: 40
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/instance: meta
            app.kubernetes.io/name: dmq-metadata
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - configMap:
          name: meta-config-5ef5600f668aa941
        name: config
      - name: operator-token
        secret:
          defaultMode: 288
          secretName: meta-operator-token
      - emptyDir: {}
        name: tmp
      - emptyDir: {}
        name: postgres-socket
      - emptyDir: {}
        name: postgres-tmp
  updateStrategy:
    type: OnDelete
  volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      labels:
        app.kubernetes.io/component: metadata
        app.kubernetes.io/instance: meta
        app.kubernetes.io/managed-by: dmq-operator
        app.kubernetes.io/name: dmq-metadata
      name: log
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 10Gi
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      labels:
        app.kubernetes.io/component: metadata
        app.kubernetes.io/instance: meta
        app.kubernetes.io/managed-by: dmq-operator
        app.kubernetes.io/name: dmq-metadata
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 10Gi
