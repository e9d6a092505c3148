# Values files of Alloy's chart work as they are: keys and defaults are the same, unless a comment says otherwise.
# docs/get-started/kubernetes.md lists what is different.

# cluster: a StatefulSet that shares its scraping and sizes itself. Keys whose default it changes are null or {} here, with
# both defaults in a comment: without the preset; with it. What you set counts in any case.
preset: ""

nameOverride: null
namespaceOverride: null
fullnameOverride: null

global:
  image:
    # These win over those in `image`.
    registry: ""
    pullSecrets: []
    pullPolicy: ""
  podSecurityContext: {} # none; user and group 473, never root, seccomp's RuntimeDefault

crds:
  # PodLogs, for loki.source.podlogs.
  create: true

# `agent` is the old name of this key, and works too.
alloy:
  configMap:
    create: true
    # The configuration; templates in it are filled in. Without it: nothing is collected. Preset: config/cluster.alloy.
    content: ""
    # The ConfigMap and its entry [default: the release's name, config.alloy]
    name: null
    key: null

  clustering:
    enabled: null # false; true
    name: ""
    portName: http
    # New: the Secret with the key that all pods share. Without a name the chart makes one, with a random key that stays.
    # What renders without asking the cluster, as Argo CD does, would get another key each time: name one there.
    # None is needed if extraArgs have --cluster.key-file, --cluster.enable-tls or --cluster.insecure.
    keySecret:
      name: ""
      key: key

  stabilityLevel: generally-available
  storagePath: null # /tmp/alloy, lost with the pod; /var/lib/collector, on the first of controller.volumeClaimTemplates or an emptyDir

  enableHttpServerPort: true
  listenAddr: 0.0.0.0
  listenPort: 12345
  listenScheme: HTTP
  uiPathPrefix: /
  # Without effect: nothing is reported.
  enableReporting: true

  # Of the readiness probe
  initialDelaySeconds: null # 10; 1
  periodSeconds: null # 10; 5. New
  timeoutSeconds: 1
  livenessProbe: {} # none; the port accepts connections

  extraEnv: []
  envFrom: []
  # The image has no shell.
  command: []
  extraArgs: []

  # name, port, targetPort; also protocol, appProtocol, hostPort, nodePort
  extraPorts: []
  hostAliases: []

  mounts:
    varlog: false
    dockercontainers: false
    extra: []

  # Without the preset root, as with Alloy's image, unless you name a user; the image's own is 473.
  securityContext: {} # runAsUser 0; no capabilities, read-only file system
  resources: {} # none; 250m of CPU, 512Mi of memory
  lifecycle: {} # none; preStop waits 5 s if there are extraPorts

image:
  # Nobody publishes the image yet: build it with the Dockerfile, and put here where you pushed it to.
  registry: ""
  repository: collector
  tag: null # the chart's appVersion
  digest: null
  pullPolicy: IfNotPresent
  pullSecrets: []

rbac:
  create: true
  # Roles in these namespaces instead of a ClusterRole. Nodes can't be seen then.
  namespaces: []
  # What the components need that ask the API server, among it all Secrets. Preset: without Secrets and ConfigMaps.
  rules: null
  # New: rules of a Role in the release's own namespace.
  localRules: null # none; Secrets and ConfigMaps
  # Rules for the ClusterRole only.
  clusterRules:
    - apiGroups: [""]
      resources: [nodes, nodes/metrics, nodes/pods]
      verbs: [get, list, watch]
    - nonResourceURLs: [/metrics]
      verbs: [get]

serviceAccount:
  create: true
  additionalLabels: {}
  annotations: {}
  name: null
  automountServiceAccountToken: true

# Without effect: the collector itself watches its configuration.
configReloader: {}

controller:
  type: null # daemonset; statefulset
  replicas: null # 1; 3. With a number here the preset has no autoscaler
  extraLabels: {}
  extraAnnotations: {}
  # Pods of a StatefulSet start at once, not one after the other.
  parallelRollout: true
  minReadySeconds: null # 10; 0
  hostNetwork: false
  hostPID: false
  dnsPolicy: ClusterFirst
  terminationGracePeriodSeconds: null # 30 s, Kubernetes' own; 60
  revisionHistoryLimit: 10
  updateStrategy: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  topologySpreadConstraints: null # none; over zones and nodes, as far as possible
  priorityClassName: ""
  podAnnotations: {}
  podLabels: {}

  podDisruptionBudget:
    enabled: null # false; true
    minAvailable: null
    maxUnavailable: null # 1, unless there is minAvailable

  # Volumes of a StatefulSet go with their pods.
  enableStatefulSetAutoDeletePVC: false

  autoscaling:
    # The old place of `horizontal`; its keys work here too.
    enabled: false

    horizontal:
      enabled: null # false; true
      # Something else changes the number of pods, such as KEDA.
      externalHPA: false
      minReplicas: null # 1; 3
      maxReplicas: null # 5; 20
      # Per cent of what the pods request, 0 for none
      targetCPUUtilizationPercentage: null # 0; 70
      targetMemoryUtilizationPercentage: null # 80; 0
      # New: metrics as in autoscaling/v2 instead of CPU and memory.
      metrics: []
      # New: scale on the cluster's load instead of CPU and memory. A pod at its capacity has a load of 1. Requires KEDA.
      signal:
        enabled: false
        target: 0.7
      scaleUp:
        policies: null # none; doubles in 30 s, or 4 pods more
        selectPolicy: Max
        stabilizationWindowSeconds: null # 0
      scaleDown:
        policies: null # none; a quarter in 5 min
        selectPolicy: Max
        stabilizationWindowSeconds: null # 300; 900

    vertical:
      enabled: false
      recommenders: []
      resourcePolicy:
        containerPolicies:
          - containerName: collector
            controlledResources: [cpu, memory]
            controlledValues: RequestsAndLimits
            maxAllowed: {}
            minAllowed: {}
      updatePolicy: {}

  volumes:
    extra: []
  volumeClaimTemplates: []
  initContainers: []
  extraContainers: []

networkPolicy:
  enabled: false
  flavor: kubernetes
  policyTypes: [Ingress, Egress]
  # All is allowed, as only you know who talks to whom.
  ingress: [{}]
  egress: [{}]

service:
  enabled: true
  type: ClusterIP
  nodePort: 31128
  clusterIP: ""
  internalTrafficPolicy: Cluster
  externalTrafficPolicy: Cluster
  annotations: {}

serviceMonitor:
  enabled: false
  additionalLabels: {}
  interval: ""
  metricRelabelings: []
  relabelings: []
  tlsConfig: {}

# To one of alloy.extraPorts
ingress:
  enabled: false
  # ingressClassName: nginx
  annotations: {}
  labels: {}
  path: /
  pathType: Prefix
  faroPort: 12347
  hosts: [chart-example.local]
  extraPaths: []
  tls: []

# Other objects; templates in them are filled in.
extraObjects: []
