# The values that cluster.yaml is generated from. After changing this file or the chart, run:
#
#   helm template collector deploy/helm/collector --namespace monitoring \
#     --values deploy/kubernetes/values.yaml > deploy/kubernetes/cluster.yaml
preset: cluster

alloy:
  clustering:
    keySecret:
      name: collector
      key: cluster-key
  extraEnv:
    - name: REMOTE_WRITE_URL
      valueFrom:
        secretKeyRef:
          name: collector
          key: remote-write-url
