# A node image for kind, with just enough for a cluster of one node.

wanted="base-files containerd containernetworking-plugins coreutils dash findutils grep iproute2 iptables mount
    runc sed systemd util-linux"
left_out="debconf dpkg perl-base"

# service NAME COMMAND [SETTING]...: adds a unit that starts at boot.
service() {
    unit=etc/systemd/system/$1.service
    cat >"$unit" <<END
[Unit]
DefaultDependencies=no
StartLimitIntervalSec=0
[Service]
ExecStart=$2
Restart=always
RestartSec=1
StandardOutput=append:/var/log/$1.log
END
    echo "Wants=$1.service" >>etc/systemd/system/multi-user.target
    shift 2
    printf '%s\n' "$@" >>"$unit"
}

# kubeadm controls the kubelet through systemd. Debian's own units would act on the host's devices
# and kernel, because the container is privileged.
configure_systemd() {
    rm -rf usr/lib/systemd/system usr/lib/systemd/system-generators
    mkdir -p etc/systemd/system
    # kind waits only 30 s for this description in the container's log, so the target must not wait
    # for the images. The kubelet does.
    printf '[Unit]\nDescription=Multi-User System\n' >etc/systemd/system/multi-user.target
    service containerd /usr/bin/containerd Type=notify Delegate=yes KillMode=process TasksMax=infinity
    service images '/bin/sh /kind/import-images.sh' Type=oneshot Restart=no '[Unit]' After=containerd.service
    service kubelet '/usr/local/bin/kubelet $KUBELET_KUBEADM_ARGS --config=/var/lib/kubelet/config.yaml \
        --kubeconfig=/etc/kubernetes/kubelet.conf --cgroup-driver=cgroupfs --cgroup-root=/' \
        EnvironmentFile=/var/lib/kubelet/kubeadm-flags.env \
        '[Unit]' After=images.service ConditionPathExists=/var/lib/kubelet/config.yaml
    # The volumes come from the local provider's provisioner.
    ln -s /etc/kubernetes/admin.conf kind/components.kubeconfig
    service provisioner '/bin/sh /kind/cluster.sh provisioner 0' Environment=HOME=/kind \
        'ExecStartPre=/bin/mkdir -p /tmp/hostpath_pv'
}

# A node must not change the host's kernel settings, so the kubelet writes to copies of them.
write_entry_point() {
    cat >entrypoint <<'END'
#!/bin/sh
set -eu
for directory in fs kernel vm; do
    mount --bind --read-only "/proc/sys/$directory" "/proc/sys/$directory"
done
for setting in vm/overcommit_memory vm/panic_on_oom kernel/panic kernel/panic_on_oops \
    kernel/keys/root_maxkeys kernel/keys/root_maxbytes; do
    [ -e "/proc/sys/$setting" ] || continue
    cat "/proc/sys/$setting" >"/run/${setting##*/}"
    mount --bind "/run/${setting##*/}" "/proc/sys/$setting"
done
mount --options remount,bind,ro /sys
mount --make-rshared /
export container=docker
exec /lib/systemd/systemd --unit=multi-user.target
END
    chmod +x entrypoint
}

# Without CAP_SYS_RESOURCE, runc cannot lower the OOM score, hence `restrict_oom_score_adj`.
configure_containerd() {
    cat >etc/containerd/config.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "$(grep /pause: kind/kubeadm-images)"
restrict_oom_score_adj = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "/usr/lib/cni"
END
    cat >kind/import-images.sh <<'END'
set -eu
for archive in /kind/images/*; do
    ctr --namespace k8s.io images import "$archive"
done
ctr --namespace k8s.io images tag localhost/dmq-control-plane:test $(cat /kind/kubeadm-images)
END
    mkdir -p etc/cni/net.d
    cat >etc/cni/net.d/dmq.conflist <<END
{"cniVersion": "0.4.0", "name": "dmq", "plugins": [{"type": "ptp", "ipam": {
  "type": "host-local", "ranges": [[{"subnet": "10.244.0.0/24"}]], "routes": [{"dst": "0.0.0.0/0"}]}}]}
END
}

write_manifests() {
    # The static network needs no resource, but kind requires one.
    cat >kind/manifests/default-cni.yaml <<END
apiVersion: v1
kind: ConfigMap
metadata: {name: static-network, namespace: kube-system}
END
    cat >kind/manifests/default-storage.yaml <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: standard, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: dmq.io/test-cluster
volumeBindingMode: WaitForFirstConsumer
END
}

# layer BINARIES ARCHIVE...: takes the directory of the Kubernetes binaries, and the images to
# preload.
layer() {
    unpack
    cd root
    mkdir -p kind/images kind/manifests usr/local/bin
    cp "$1/kubeadm" "$1/kubectl" "$1/kubelet" usr/local/bin/
    "$1/kubeadm" version --output=short >kind/version
    "$1/kubeadm" config images list --kubernetes-version="$(cat kind/version)" >kind/kubeadm-images
    shift
    cp "$@" kind/images/
    cp ../cluster.sh kind/
    ln -s xtables-nft-multi usr/sbin/iptables
    echo root:x:0:0:root:/root:/bin/sh >etc/passwd
    touch etc/machine-id
    configure_systemd
    write_entry_point
    configure_containerd
    write_manifests
    tar --create --file ../layer.tar .
}
