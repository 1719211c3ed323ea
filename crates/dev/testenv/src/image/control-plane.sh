# The one image from which kubeadm runs all of its pods on our kind node.

# kube-proxy runs iptables.
wanted="base-files coreutils dash iptables"
left_out="dpkg tar"

# layer BINARIES: takes the directory of the Kubernetes binaries.
layer() {
    unpack
    mkdir -p root/usr/local/bin
    for binary in coredns etcd kube-apiserver kube-controller-manager kube-proxy kube-scheduler; do
        cp "$1/$binary" root/usr/local/bin/
    done
    for command in iptables iptables-restore iptables-save; do
        ln -s xtables-nft-multi "root/usr/sbin/$command"
    done
    # kubeadm's Corefile forwards to the host's resolver, and needs a newer CoreDNS than ours.
    cat >root/Corefile <<END
cluster.local:53 in-addr.arpa:53 {
  errors
  health
  ready
  kubernetes cluster.local in-addr.arpa
}
.:53 {
  template ANY ANY . {
    rcode NXDOMAIN
  }
}
END
    # Only two containers rely on the entry point: a pod's sandbox has no arguments, and CoreDNS has.
    cat >root/entrypoint <<'END'
#!/bin/sh
[ $# -gt 0 ] || exec sleep infinity
exec coredns -conf /Corefile
END
    chmod +x root/entrypoint
    tar --create --file layer.tar --directory root .
}
