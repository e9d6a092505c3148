# Container settings are passed through unchanged, including strings that look like other YAML types.
# has: - "true"
# has: - "--log.level=debug"
# has: value: "0123"
# has: name: secrets
# has: path: /-/healthy
# has: command:
# has: name: warm-up
# has: name: beside
# has: ip: 10.0.0.9
# has: checked: "yes"
# has: revisionHistoryLimit: 0
# has: cpu: 100m
# has: runAsUser: 1000
# warns: alloy.livenessProbe: /-/healthy fails when a backend is down
# lacks: runAsUser: 0
# lacks: http-metrics
# lacks: readinessProbe
# lacks: kind: ConfigMap
alloy:
  enableHttpServerPort: false
  enableReporting: false
  command: [/usr/bin/collector]
  extraArgs: ["--log.level=debug", true]
  extraEnv:
    - name: NUMBER
      value: "0123"
  envFrom:
    - secretRef:
        name: secrets
  livenessProbe:
    httpGet:
      path: /-/healthy
      port: 12345
  lifecycle:
    preStop:
      exec:
        command: [/usr/bin/collector, --version]
  resources:
    requests:
      cpu: 100m
  securityContext:
    readOnlyRootFilesystem: true
  hostAliases:
    - ip: 10.0.0.9
      hostnames: [receiver.example]
  mounts:
    extra:
      - name: cache
        mountPath: /cache
  configMap:
    create: false
    name: mine
    key: my.alloy
global:
  podSecurityContext:
    runAsUser: 1000
service:
  enabled: false
controller:
  type: deployment
  revisionHistoryLimit: 0
  podAnnotations:
    checked: "yes"
  podLabels:
    team: observability
  extraLabels:
    team: observability
  extraAnnotations:
    owner: observability
  volumes:
    extra:
      - name: cache
        emptyDir: {}
  initContainers:
    - name: warm-up
      image: busybox
  extraContainers:
    - name: beside
      image: busybox
