#!/bin/sh
# Usage: cluster.sh PART NODE [VALUE]
#
# Sets up one component of a local cluster and execs it, or runs a command in its namespaces.
#
# NODE starts at 1; 0 is the control plane. HOME is the cluster's directory, GROUP is the name of
# its cgroups, and PATH includes the Kubernetes binaries.
#
# All addresses are in the RFC 2544 benchmarking range. The control plane is 198.18.255.1, node 1
# is 198.18.255.2 with pods in 198.18.1.0/24, and services are in 198.19.0.0/24.
set -eu
part=$1 node=$2 value=${3:-}
control=198.18.255.1
address=198.18.255.$((node + 1))
provisioner=dmq.io/test-cluster
export KUBECONFIG="$HOME/components.kubeconfig"
# The tests are limited by CPU, not memory, so collect garbage less often and avoid idle spinning
# threads.
export GOGC=300 GOMAXPROCS=1

# Shares the volume directory between nodes, so that only node affinity ties a volume to its node.
# The controller manager deletes released hostPath volumes only if they are under /tmp.
share_volumes() {
    mkdir -p /tmp/hostpath_pv
    mount --bind "$HOME/volumes" /tmp/hostpath_pv
}

# Creates the node bridge, the service account key and one admin token that all components share.
prepare_control_plane() {
    ip link set lo up
    ip link add node0 type bridge
    ip addr add "$address/24" dev node0
    ip link set node0 up
    echo 1 >/proc/sys/net/ipv4/ip_forward
    share_volumes
    umask 077
    mkdir "$HOME/pki"
    openssl ecparam -name prime256v1 -genkey -noout -out "$HOME/pki/accounts.key"
    token=$(cat /proc/sys/kernel/random/uuid)
    echo "$token,admin,admin,system:masters" >"$HOME/tokens.csv"
    # The certificate is issued for the service name, not for the address that clients connect to.
    cat >"$KUBECONFIG" <<END
apiVersion: v1
kind: Config
clusters:
- name: dmq
  cluster:
    server: https://$control:6443
    certificate-authority: "$HOME/pki/apiserver.crt"
    tls-server-name: kubernetes.default.svc
users: [{name: dmq, user: {token: "$token"}}]
contexts: [{name: dmq, context: {cluster: dmq, user: dmq}}]
current-context: dmq
END
}

# VALUE is the PID of the process that holds the control plane's network namespace.
connect_node() {
    ip link set lo up
    ip link add eth0 type veth peer name "node$node" netns "$value"
    nsenter -t "$value" -n ip link set "node$node" master node0 up
    nsenter -t "$value" -n ip route add "198.18.$node.0/24" via "$address"
    ip addr add "$address/24" dev eth0
    ip link set eth0 up
    ip route add default via "$control"
    for other in 1 2 3; do
        [ "$other" = "$node" ] || ip route add "198.18.$other.0/24" via "198.18.255.$((other + 1))"
    done
    echo 1 >/proc/sys/net/ipv4/ip_forward
}

# Gives the node private directories and copies of the kernel settings, so the host is not modified.
mount_folders() {
    share_volumes
    for folder in /var/lib /var/log; do
        mkdir -p "$HOME/node$node$folder"
        mount --bind "$HOME/node$node$folder" "$folder"
    done
    mount -t tmpfs tmpfs /run
    for setting in vm/overcommit_memory vm/panic_on_oom kernel/panic kernel/panic_on_oops \
        kernel/keys/root_maxkeys kernel/keys/root_maxbytes; do
        if [ -e "/proc/sys/$setting" ]; then
            cat "/proc/sys/$setting" >"/run/${setting##*/}"
            mount --bind "/run/${setting##*/}" "/proc/sys/$setting"
        fi
    done
}

# Each node needs its own cgroup, because a kubelet removes unknown pods under its cgroup root.
make_groups() {
    if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
        make_group /sys/fs/cgroup "$GROUP"
        make_group "/sys/fs/cgroup/$GROUP" "node$node"
        return
    fi
    for root in /sys/fs/cgroup/*; do
        # cgroup v1 has one hierarchy per controller. Skip any v2 hierarchy mounted alongside them.
        if [ -e "$root/cgroup.procs" ] && [ ! -e "$root/cgroup.controllers" ]; then
            make_group "$root" "$GROUP"
            make_group "$root/$GROUP" "node$node"
        fi
    done
}

# make_group PARENT NAME: creates a cgroup that inherits its parent's controllers (v2) or cpuset
# (v1).
make_group() {
    mkdir -p "$1/$2"
    if [ -e "$1/cgroup.controllers" ]; then
        for controller in $(cat "$1/cgroup.controllers"); do
            echo "+$controller" >"$1/cgroup.subtree_control"
        done
    elif [ -e "$1/cpuset.cpus" ]; then
        cat "$1/cpuset.cpus" >"$1/$2/cpuset.cpus"
        cat "$1/cpuset.mems" >"$1/$2/cpuset.mems"
    fi
}

# Without CAP_SYS_RESOURCE, runc cannot lower the OOM score, hence `restrict_oom_score_adj`. Disk
# pressure eviction and image garbage collection are off, because there is no registry to pull from.
configure_node() {
    for plugins in /usr/lib/cni /opt/cni/bin; do
        [ ! -x "$plugins/ptp" ] || break
    done
    cat >/run/containerd.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "registry.k8s.io/pause:3.10"
restrict_oom_score_adj = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "$plugins"
conf_dir = "/run/cni.d"
END
    mkdir /run/cni.d
    cat >/run/cni.d/dmq.conflist <<END
{"cniVersion": "0.4.0", "name": "dmq", "plugins": [
  {"type": "ptp", "ipam": {
    "type": "host-local", "ranges": [[{"subnet": "198.18.$node.0/24"}]], "routes": [{"dst": "0.0.0.0/0"}]}},
  {"type": "portmap", "capabilities": {"portMappings": true}}]}
END
    echo "nameserver $control" >/run/resolv.conf
    cat >/run/kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupDriver: cgroupfs
cgroupRoot: /$GROUP/node$node
clusterDNS: [$control]
clusterDomain: cluster.local
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
enforceNodeAllocatable: []
evictionHard: {imagefs.available: "0%", nodefs.available: "0%", nodefs.inodesFree: "0%"}
failSwapOn: false
imageGCHighThresholdPercent: 100
imageGCLowThresholdPercent: 99
resolvConf: /run/resolv.conf
volumePluginDir: /var/lib/kubelet/volume-plugins
END
}

# Prints the arguments of `provision` whenever one of our PVCs is waiting for a volume.
watch_claims() {
    kubectl get pvc --all-namespaces --watch --output go-template='
        {{- if and (not .spec.volumeName) .metadata.annotations -}}
        {{- $provisioner := index .metadata.annotations "volume.kubernetes.io/storage-provisioner" -}}
        {{- if eq (print $provisioner) "'$provisioner'" -}}
        {{- $host := or (index .metadata.annotations "volume.kubernetes.io/selected-node") "" -}}
        {{- println .metadata.uid .metadata.namespace .metadata.name .spec.storageClassName
            .spec.resources.requests.storage (index .spec.accessModes 0) $host -}}
        {{- end -}}
        {{- end -}}'
}

# provision UID NAMESPACE NAME CLASS SIZE MODE [HOST]: creates the PV for a PVC. If the scheduler
# has selected a node for the PVC, the PV is pinned to it.
provision() {
    # A PVC may be reported several times before it is bound. hostPath volumes ignore `fsGroup`, so
    # the directory must be world-writable.
    mkdir -m 777 "/tmp/hostpath_pv/$1" 2>/dev/null || return 0
    affinity=null
    if [ -n "${7:-}" ]; then
        host="{key: kubernetes.io/hostname, operator: In, values: [$7]}"
        affinity="{required: {nodeSelectorTerms: [{matchExpressions: [$host]}]}}"
    fi
    until kubectl apply --server-side --validate=false --filename - <<END; do sleep 1; done
apiVersion: v1
kind: PersistentVolume
metadata: {name: pvc-$1}
spec:
  claimRef: {uid: "$1", namespace: "$2", name: "$3"}
  storageClassName: "$4"
  capacity: {storage: "$5"}
  accessModes: [$6]
  persistentVolumeReclaimPolicy: Delete
  hostPath: {path: /tmp/hostpath_pv/$1, type: Directory}
  nodeAffinity: $affinity
END
}

case $part in
namespace)
    if [ "$node" = 0 ]; then
        prepare_control_plane
    else
        connect_node
        mount_folders
        make_groups
        configure_node
    fi
    exec sleep infinity
    ;;
etcd)
    # The data is deleted with the cluster, so it does not need to survive a host crash.
    exec etcd --data-dir="$HOME/etcd" --unsafe-no-fsync --log-level=warn --listen-peer-urls=http://127.0.0.1:2380 \
        --listen-client-urls=http://127.0.0.1:2379 --advertise-client-urls=http://127.0.0.1:2379
    ;;
apiserver)
    exec kube-apiserver --etcd-servers=http://127.0.0.1:2379 --cert-dir="$HOME/pki" --advertise-address="$control" \
        --service-cluster-ip-range=198.19.0.0/24 --service-account-issuer=https://kubernetes.default.svc \
        --service-account-key-file="$HOME/pki/accounts.key" \
        --service-account-signing-key-file="$HOME/pki/accounts.key" --token-auth-file="$HOME/tokens.csv" \
        --authorization-mode=RBAC --allow-privileged --kubelet-preferred-address-types=InternalIP
    ;;
controller-manager)
    exec kube-controller-manager --kubeconfig="$KUBECONFIG" --leader-elect=false \
        --service-account-private-key-file="$HOME/pki/accounts.key" --root-ca-file="$HOME/pki/apiserver.crt"
    ;;
scheduler)
    # The scheduler can miss a PVC becoming bound (kubernetes/kubernetes#73216), which by default
    # delays the pod by five minutes.
    exec kube-scheduler --kubeconfig="$KUBECONFIG" --leader-elect=false --pod-max-in-unschedulable-pods-duration=5s
    ;;
provisioner)
    # The API server ends every watch eventually.
    while :; do
        watch_claims | while read -r claim; do
            # Unquoted, to split the line into arguments.
            provision $claim &
        done
        sleep 1
    done
    ;;
coredns)
    # Use two server blocks, or the catch-all template plugin would run before the kubernetes
    # plugin.
    cat >"$HOME/Corefile" <<END
cluster.local:53 in-addr.arpa:53 {
  bind $control
  errors
  ready $control:8181
  kubernetes cluster.local in-addr.arpa {
    kubeconfig "$KUBECONFIG" dmq
    ttl 0
  }
}
.:53 {
  bind $control
  template ANY ANY . {
    rcode NXDOMAIN
  }
}
END
    exec coredns -conf "$HOME/Corefile"
    ;;
containerd)
    exec containerd --config /run/containerd.toml
    ;;
kubelet)
    zone=$(echo "$node" | tr 123 abc)
    exec kubelet --config=/run/kubelet.yaml --kubeconfig="$KUBECONFIG" --hostname-override="node$node" \
        --node-ip="$address" --node-labels="topology.kubernetes.io/zone=$zone"
    ;;
proxy)
    # Leave the host's conntrack limits unchanged.
    exec kube-proxy --kubeconfig="$KUBECONFIG" --hostname-override="node$node" --proxy-mode=nftables \
        --cluster-cidr=198.18.0.0/16 --conntrack-max-per-core=0 --conntrack-min=0
    ;;
policies)
    # network-policies exits if its node is not registered yet.
    until kubectl get node "node$node"; do sleep 0.1; done
    exec network-policies "node$node" 198.19.0.0/24
    ;;
load-image)
    # VALUE is the path of the image archive.
    exec ctr -n k8s.io images import "$value"
    ;;
api-is-ready)
    exec kubectl get --raw /readyz
    ;;
make-storage-classes)
    # `standard` behaves like kind's default class, and `movable` like network storage.
    exec kubectl create --filename - <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: standard, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: $provisioner
volumeBindingMode: WaitForFirstConsumer
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: movable}
provisioner: $provisioner
volumeBindingMode: Immediate
END
    ;;
takes-pods)
    # Succeeds once VALUE nodes are untainted, the default service account exists and CoreDNS is
    # ready.
    taints=$(kubectl get nodes --no-headers --output custom-columns=TAINTS:.spec.taints)
    [ "$(echo "$taints" | grep -c '<none>')" = "$value" ]
    kubectl get serviceaccount default
    kubectl --server "http://$control:8181" get --raw /ready
    ;;
*)
    echo "unknown part \`$part\`" >&2
    exit 2
    ;;
esac
