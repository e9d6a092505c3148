# Legacy keys that Alloy's chart still accepts, and values copied from its values.yaml.
# has: image: "docker.io/collector:2.1.0"
# has: kind: HorizontalPodAutoscaler
# has: maxReplicas: 7
# has: --storage.path=/old
# has: --server.http.listen-addr=0.0.0.0:8080
# has: runAsUser: 0
# has: /var/lib/collector-pods/
# lacks: reloader
# lacks: kind: ConfigMap
# lacks: enableHttpServerPort
agent:
  storagePath: /old
  listenPort: 8080
  configMap:
    create: false
  mounts:
    varlog: true
alloy:
  securityContext: {}
  resources:
    requests:
      memory: 100Mi
global:
  podSecurityContext: {}
image:
  registry: docker.io
  repository: grafana/alloy
  tag: v1.18.1
configReloader:
  enabled: true
  image:
    registry: quay.io
controller:
  type: statefulset
  autoscaling:
    enabled: true
    maxReplicas: 7
