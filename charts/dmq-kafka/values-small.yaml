# For trying the chart on a small cluster, such as the demo's. The pods request 0.35 CPUs and 2 GiB
# of memory in total.
storage: { size: 1Gi }
resources:
  requests: { cpu: 50m, memory: 512Mi }
  limits: { memory: 1Gi }
hookResources:
  requests: { cpu: 50m, memory: 128Mi }
  limits: { memory: 512Mi }
quorum:
  pod:
    resources:
      requests: { cpu: 50m, memory: 128Mi }
