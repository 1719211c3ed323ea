# The quorum that `cargo xtask demo` creates, as the README shows it.
apiVersion: dmq.io/v1alpha1
kind: DmqMetadataCluster
metadata:
  name: meta
spec: {}
