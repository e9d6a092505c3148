# Values files for Alloy's chart work unchanged. Keys and defaults are the same unless a comment notes otherwise,
# and "New" marks keys that Alloy's chart does not have. docs/reference/chart.md lists the differences.
# A new key also needs an entry in keys.yaml.

# Set to `cluster` for an autoscaled StatefulSet that distributes scrape targets across its pods. Keys whose default depends on
# the preset are null or {} here, with a comment of the form "default; preset default". Explicit values always take precedence.
# Maps are merged with the preset's.
preset: ""

# New: collects the whole Kubernetes cluster, with the preset and the files in config/. docs/get-started/kubernetes-platform.md
# describes these keys. Unlike elsewhere, an unknown key is an error.
collect: {}
  # cluster: production             # required; the `cluster` label of all data
  # scrapeInterval: 60s
  # tenant: ""                      # of all data; with teams, of data without a team, and then `_platform` by default
  # destinations:                   # each may have basicAuthSecret or tokenSecret, and caSecret
  #   metrics: {url: https://mimir.example/api/v1/push}
  #   logs: {url: https://loki.example/loki/api/v1/push}
  #   traces: {url: https://tempo.example:4318, protocol: http}
  # features:
  #   annotatedPods: false
  #   monitors: false
  #   kubelet: false
  #   kubeStateMetrics: false
  #   nodeExporter: false
  #   podLogs: false
  #   events: false
  #   otlp: false
  #   spanMetrics: false
  #   sampling: false
  # sampledPercent: 10
  # teams:
  #   enabled: false
  #   label: kubernetes.io/metadata.name
  #   platformNamespaces: [RELEASE_NAMESPACE, kube-system]
  #   budgets: {series: 100000, logBytesPerSecond: 1000000, spansPerSecond: 2000}
  #   overrides: {}                 # budgets by team
  #   minScrapeInterval: 10s
  #   monitorLimits: {}             # sample, target, label, labelNameLength, labelValueLength, bodySize

# New: the dashboards and alerts of deploy/mixin.
mixin:
  # A ConfigMap with the label grafana_dashboard, which the sidecar of Grafana's chart loads.
  dashboards: false
  # A PrometheusRule.
  alerts: false
  # Additional labels of both.
  labels: {}

nameOverride: null
namespaceOverride: null
fullnameOverride: null

global:
  image:
    # These override the values in `image`.
    registry: ""
    pullSecrets: []
    pullPolicy: ""
  podSecurityContext: {} # none; user and group 473, non-root, RuntimeDefault seccomp profile

crds:
  # Install the PodLogs CRD, which loki.source.podlogs uses.
  create: true

# `agent`, the former name of this key, is also accepted.
alloy:
  configMap:
    create: true
    # The configuration, rendered as a template. If empty, nothing is collected, or the preset uses config/cluster.alloy.
    # With `collect`, it is added to the features.
    content: ""
    # New: labels that the preset's configuration adds to all series. Set `cluster` if several releases write to one store.
    externalLabels: {}
    # Name and key of the ConfigMap. They default to the release name and config.alloy.
    name: null
    key: null

  clustering:
    enabled: null # false; true
    name: ""
    portName: http
    # New: the appProtocol of the HTTP port in both Services. With clustering, it defaults to tcp for service meshes. "" omits it.
    appProtocol: null
    # New: the Secret that holds the shared cluster key. If no name is set, the chart generates a random key, which upgrades and rollbacks keep.
    # Set a name if the chart is rendered without cluster access, as in Argo CD, because every render would generate a new key.
    # No Secret is needed if extraArgs contains --cluster.key-file, --cluster.enable-tls or --cluster.insecure.
    keySecret:
      name: ""
      key: key

  stabilityLevel: generally-available
  storagePath: null # /tmp/alloy, on an emptyDir; /var/lib/collector, on the first of controller.volumeClaimTemplates or an emptyDir
  # New: if the pods mount the host's logs and run as root, storagePath is NAMESPACE/NAME below this directory of the host, so that
  # read positions survive the pod. A volume of your own at storagePath takes precedence. "" disables it.
  hostStoragePath: null # /var/lib/collector-pods

  enableHttpServerPort: true
  listenAddr: 0.0.0.0
  listenPort: 12345
  listenScheme: HTTP
  uiPathPrefix: /
  # New: who can use the UI and API. With `local`, other pods reach only the health routes, /metrics, the scaling signal and
  # prometheus.expose, and `kubectl port-forward` and `kubectl exec` reach everything. `open` lets in anyone who can reach the port.
  access: null # open; local
  # New: the name of a Secret whose key `password` admits the user `admin` to the UI and API. The chart adds an http block for it.
  passwordSecret: ""
  # Has no effect. The collector sends no usage reports.
  enableReporting: true

  # Readiness probe timing.
  initialDelaySeconds: null # 10; 1
  periodSeconds: null # 10; 5. New
  timeoutSeconds: 1
  livenessProbe: {} # none; TCP check of the listen port

  extraEnv: []
  envFrom: []
  # The image has no shell.
  command: []
  extraArgs: []

  # Each entry has name, port and targetPort, and optionally protocol, appProtocol, hostPort and nodePort.
  extraPorts: []
  hostAliases: []

  mounts:
    varlog: false
    dockercontainers: false
    extra: []

  # Without the preset, the container runs as root, like Alloy's, unless you set a user. The image's default user is 473.
  securityContext: {} # runAsUser 0; no capabilities, read-only file system
  # The collector detects limits.memory and sheds load near it (docs/concepts/memory.md).
  # Disk queues on an emptyDir stay below limits.ephemeral-storage (docs/concepts/delivery.md#recover-a-leftover-queue).
  # If you set only requests, the preset limits memory to the request, and to at least 512Mi. `limits: {}` prevents that.
  resources: {} # none; 100m of CPU, 512Mi of memory, 1Gi of ephemeral storage
  lifecycle: {} # none; 5 s preStop sleep if extraPorts is set

# New: hooks that run `collector validate` and `collector plan`, so that a mistake fails before it reaches a pod.
validation:
  # By default, only upgrades run them. Set it to true with Argo CD, which renders every change as an installation.
  enabled: null
  # Upgrade even if a job that remains in the configuration would lose all its targets.
  allowLostJobs: false
  # After an upgrade or a rollback, wait until the pods run the configuration, and fail if one rejects it.
  waitForReload: null # true, unless `enabled` is false
  resources: {} # 50m to 500m of CPU, 64Mi to 256Mi of memory

image:
  # The image is not published yet. Build it from the Dockerfile, push it, and set its location here.
  registry: ""
  repository: collector
  tag: null # the chart's appVersion
  digest: null
  pullPolicy: IfNotPresent
  pullSecrets: []

rbac:
  create: true
  # Create Roles in these namespaces instead of a ClusterRole. The collector then has no access to nodes.
  # The preset's configuration discovers pods only there. Your own needs `namespaces` in each discovery.
  namespaces: []
  # Defaults to the permissions that the Kubernetes components need, including all Secrets. The preset omits Secrets and ConfigMaps.
  # With `collect`, the features get the permissions that they need, and these rules are added.
  rules: null
  # New: rules for a Role in the release namespace.
  localRules: null # none; Secrets and ConfigMaps
  # Rules for the ClusterRole only.
  clusterRules: null # nodes, their metrics and pods, and /metrics; with `collect`, none

serviceAccount:
  create: true
  additionalLabels: {}
  annotations: {}
  name: null
  automountServiceAccountToken: true

# Has no effect. The collector watches its own configuration.
configReloader: {}

controller:
  type: null # daemonset; statefulset
  replicas: null # 1; 3. Setting this disables the preset's autoscaler
  extraLabels: {}
  extraAnnotations: {}
  # Start the pods of a StatefulSet in parallel instead of in order.
  parallelRollout: true
  minReadySeconds: null # 10; 0
  hostNetwork: false
  hostPID: false
  dnsPolicy: ClusterFirst
  terminationGracePeriodSeconds: null # 30 (the Kubernetes default); 60
  revisionHistoryLimit: 10
  updateStrategy: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  topologySpreadConstraints: null # none; best-effort spread across zones and nodes
  priorityClassName: ""
  podAnnotations: {}
  podLabels: {}

  podDisruptionBudget:
    enabled: null # false; true
    minAvailable: null
    maxUnavailable: null # 1, unless minAvailable is set

  # Delete a StatefulSet's volume claims together with their pods.
  enableStatefulSetAutoDeletePVC: false

  autoscaling:
    # The former location of the `horizontal` keys, which are still accepted here.
    enabled: false

    horizontal:
      enabled: null # false; true
      # Set if an external autoscaler, such as KEDA, manages the replica count.
      externalHPA: false
      minReplicas: null # 1; 3
      maxReplicas: null # 5; 20
      # Percentage of the pods' resource requests. 0 disables the target.
      targetCPUUtilizationPercentage: null # 0; 70
      targetMemoryUtilizationPercentage: null # 80; 0
      # New: autoscaling/v2 metrics to use instead of CPU and memory.
      metrics: []
      # New: scale on the cluster's load instead of CPU and memory. A pod at its capacity has a load of 1. Requires KEDA.
      signal:
        enabled: false
        target: 0.7
      scaleUp:
        policies: null # none; up to 100% or 4 pods every 30 s
        selectPolicy: Max
        stabilizationWindowSeconds: null # 0
      scaleDown:
        policies: null # none; up to 25% every 5 min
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
  # All traffic is allowed by default, because the required connections depend on your configuration.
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

# Routes to one of the ports in alloy.extraPorts. With the preset, a route to the UI needs alloy.passwordSecret or `alloy.access: open`.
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

# Additional objects, rendered as templates.
extraObjects: []
