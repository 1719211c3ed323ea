#!/bin/sh
# The parts of a cluster: `cluster.sh PART NODE [VALUE]` prepares one and becomes it, or does something in its namespaces.
#
# NODE counts from 1 and is 0 for the control plane. HOME is the cluster's folder, GROUP the name of its control groups, and
# PATH has the programs of Kubernetes.
# All addresses are of a range for tests (RFC 2544): the control plane has 198.18.255.1; node 1 has 198.18.255.2, and its pods
# 198.18.1.0/24; services have 198.19.0.0/24.
set -eu
part=$1 node=$2 value=${3:-}
control=198.18.255.1
address=198.18.255.$((node + 1))
export KUBECONFIG="$HOME/components.kubeconfig"
# The tests lack CPU time, not memory. So the programs collect their garbage less often, and have no second thread that looks for work.
export GOGC=300 GOMAXPROCS=1

# Pods that move to another node find their data there. The controller manager takes volumes from this path and no other.
share_volumes() {
    mkdir -p /tmp/hostpath_pv
    mount --bind "$HOME/volumes" /tmp/hostpath_pv
}

# A bridge for the nodes, the key of service accounts, and one token: every component is an administrator.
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
    # The certificate names the service, not the address that a client uses.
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

# VALUE is the process that holds the control plane's network.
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

# A node writes into folders of its own, and into copies of the kernel's settings: the machine keeps what it has.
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

# A kubelet removes every pod below its control group that it does not know, so each node has a group of its own.
make_groups() {
    if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
        make_group /sys/fs/cgroup "$GROUP"
        make_group "/sys/fs/cgroup/$GROUP" "node$node"
        return
    fi
    for root in /sys/fs/cgroup/*; do
        # Version 1 has a tree for each controller. A tree of version 2 beside them has none.
        if [ -e "$root/cgroup.procs" ] && [ ! -e "$root/cgroup.controllers" ]; then
            make_group "$root" "$GROUP"
            make_group "$root/$GROUP" "node$node"
        fi
    done
}

# make_group PARENT NAME: the group gets the controllers of its parent, and with version 1 its processors and memory.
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

# `restrict_oom_score_adj`: without CAP_SYS_RESOURCE, runc fails where it would lower that score. A kubelet never evicts for
# want of disk and never removes an image, since no registry could replace it.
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
    # The data is gone with the cluster, so it need not survive the machine.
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
    exec kube-controller-manager --kubeconfig="$KUBECONFIG" --leader-elect=false --enable-hostpath-provisioner \
        --service-account-private-key-file="$HOME/pki/accounts.key" --root-ca-file="$HOME/pki/apiserver.crt"
    ;;
scheduler)
    # The scheduler can miss that a claim was bound (kubernetes/kubernetes#73216). By default the pod then waits for five minutes.
    exec kube-scheduler --kubeconfig="$KUBECONFIG" --leader-elect=false --pod-max-in-unschedulable-pods-duration=5s
    ;;
coredns)
    # Two servers, since a plugin that answers everything would come before the one that knows the cluster's names.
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
    # The limits of the machine's connection tracking stay as they are.
    exec kube-proxy --kubeconfig="$KUBECONFIG" --hostname-override="node$node" --proxy-mode=nftables \
        --cluster-cidr=198.18.0.0/16 --conntrack-max-per-core=0 --conntrack-min=0
    ;;
policies)
    # The program ends if its node is unknown.
    until kubectl get node "node$node"; do sleep 0.1; done
    exec network-policies "node$node" 198.19.0.0/24
    ;;
load-image)
    # VALUE is the archive.
    until [ -S /run/containerd/containerd.sock ]; do sleep 0.1; done
    exec ctr -n k8s.io images import "$value"
    ;;
api-is-ready)
    exec kubectl get --raw /readyz
    ;;
make-storage-class)
    exec kubectl create --filename - <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: standard, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/host-path
END
    ;;
takes-pods)
    # VALUE nodes are without a taint, pods get an account, and the API server is found by its name.
    taints=$(kubectl get nodes --no-headers --output custom-columns=TAINTS:.spec.taints)
    [ "$(echo "$taints" | grep -c '<none>')" = "$value" ]
    kubectl get serviceaccount default
    kubectl --server "http://$control:8181" get --raw /ready
    ;;
*)
    echo "no part \`$part\`" >&2
    exit 2
    ;;
esac
