{{- /*
Every template includes this first. It normalizes the values by mapping legacy keys to current ones and applying defaults.
Helm merges values.yaml with the user's values before any template runs, so keys with a conditional default are null in
values.yaml and get their default here.
*/ -}}
{{- define "collector.prepare" -}}
{{- /* The templates share the values. A second pass would mistake the defaults for the user's choices. */ -}}
{{- if not .isPrepared -}}
{{- include "collector.normalize" . -}}
{{- include "collector.check" . -}}
{{- /* Identifies the pods of this template. Older pods may reject a configuration that needs a new variable or volume. */ -}}
{{- $_ := set . "revision" (include "collector.pod" . | sha256sum | trunc 16) -}}
{{- $_ := set . "isPrepared" true -}}
{{- end -}}
{{- end -}}

{{- define "collector.normalize" -}}
{{- with .Values.agent }}{{ $_ := mustMergeOverwrite $.Values.alloy . }}{{ end -}}

{{- /* Values copied from Alloy's chart refer to Alloy's image. Replace it regardless of the tag. */ -}}
{{- if regexMatch "(^|/)grafana/(alloy|agent)$" .Values.image.repository -}}
{{- $_ := mustMergeOverwrite .Values.image (dict "repository" .Chart.Name "tag" "" "digest" "") -}}
{{- end -}}

{{- $scaling := .Values.controller.autoscaling -}}
{{- if and $scaling.enabled (not $scaling.horizontal.enabled) (not $scaling.horizontal.externalHPA) -}}
{{- $_ := mustMergeOverwrite $scaling.horizontal (omit $scaling "horizontal" "vertical") -}}
{{- end -}}

{{- if .Values.collect }}{{ include "collector.applyCollect" . }}{{ end -}}

{{- range $path, $default := include "collector.defaults" . | fromYaml -}}
{{- $parent := $.Values -}}
{{- $keys := splitList "." $path -}}
{{- range initial $keys -}}
{{- if not (kindIs "map" (index $parent .)) }}{{ $_ := set $parent . dict }}{{ end -}}
{{- $parent = index $parent . -}}
{{- end -}}
{{- $value := index $parent (last $keys) -}}
{{- /* An empty map also counts as unset, because values copied from Alloy's chart contain empty maps. */ -}}
{{- if or (kindIs "invalid" $value) (and (kindIs "map" $value) (empty $value)) -}}
{{- $_ := set $parent (last $keys) $default -}}
{{- else if and (kindIs "map" $value) (kindIs "map" $default) -}}
{{- include "collector.addDefaults" (list $value $default) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- /*
Takes the user's map and its defaults, and adds the missing keys. Null removes a key, and an empty map stays empty.
Sprig's `merge` would overwrite false and 0.
*/ -}}
{{- define "collector.addDefaults" -}}
{{- $values := first . -}}
{{- range $key, $default := last . -}}
  {{- $value := index $values $key -}}
  {{- if not (hasKey $values $key) -}}
    {{- $_ := set $values $key $default -}}
  {{- else if kindIs "invalid" $value -}}
    {{- $_ := unset $values $key -}}
  {{- else if and $value (kindIs "map" $value) (kindIs "map" $default) -}}
    {{- include "collector.addDefaults" (list $value $default) -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{- /* Keys with a default that depends on the preset or on other keys. */ -}}
{{- define "collector.defaults" -}}
{{- $alloy := .Values.alloy -}}
{{- $controller := .Values.controller -}}
{{- $scaling := $controller.autoscaling.horizontal -}}
{{- $budget := $controller.podDisruptionBudget -}}
{{- /* OpenShift assigns each namespace a range of user IDs and rejects IDs outside it. */ -}}
{{- $user := not (.Capabilities.APIVersions.Has "security.openshift.io/v1") -}}
{{- if .Values.preset -}}
{{- $type := $controller.type | default "statefulset" -}}
controller.type: {{ $type }}
# An explicit replica count disables the autoscaler.
controller.autoscaling.horizontal.enabled: {{ and (ne $type "daemonset") (kindIs "invalid" $controller.replicas) (not $scaling.externalHPA) }}
controller.autoscaling.horizontal.minReplicas: 3
controller.autoscaling.horizontal.maxReplicas: 20
controller.autoscaling.horizontal.targetCPUUtilizationPercentage: 70
controller.autoscaling.horizontal.targetMemoryUtilizationPercentage: 0
# Scale up immediately, because an overloaded pod falls behind. Scale down slowly, so that few pods hand over targets at once.
controller.autoscaling.horizontal.scaleUp.policies:
  - {type: Percent, value: 100, periodSeconds: 30}
  - {type: Pods, value: 4, periodSeconds: 30}
controller.autoscaling.horizontal.scaleUp.stabilizationWindowSeconds: 0
controller.autoscaling.horizontal.scaleDown.policies:
  - {type: Percent, value: 25, periodSeconds: 300}
controller.autoscaling.horizontal.scaleDown.stabilizationWindowSeconds: 900
controller.replicas: 3
controller.minReadySeconds: 0
controller.podDisruptionBudget.enabled: {{ ne $type "daemonset" }}
# A pod takes up to 25 s to leave the cluster.
controller.terminationGracePeriodSeconds: 60
controller.topologySpreadConstraints:
  {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
  - topologyKey: {{ . }}
    maxSkew: 1
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels:
        {{- include "collector.selector" $ | nindent 8 }}
  {{- end }}
alloy.clustering.enabled: true
alloy.access: local
alloy.storagePath: /var/lib/collector
alloy.initialDelaySeconds: 1
alloy.periodSeconds: 5
{{ include "collector.presetHandlers" . }}
{{ include "collector.presetResources" . }}
{{ include "collector.presetSecurity" (list . $user) }}
{{- if kindIs "invalid" .Values.rbac.rules }}
# Restricts access to Secrets to the release namespace.
rbac.localRules:
  - apiGroups: [""]
    resources: [configmaps, secrets]
    verbs: [get, list, watch]
{{- end }}
{{- else -}}
controller.type: daemonset
controller.autoscaling.horizontal.enabled: false
controller.autoscaling.horizontal.minReplicas: 1
controller.autoscaling.horizontal.maxReplicas: 5
controller.autoscaling.horizontal.targetCPUUtilizationPercentage: 0
controller.autoscaling.horizontal.targetMemoryUtilizationPercentage: 80
controller.autoscaling.horizontal.scaleUp.stabilizationWindowSeconds: 0
controller.autoscaling.horizontal.scaleDown.stabilizationWindowSeconds: 300
controller.replicas: 1
controller.minReadySeconds: 10
controller.podDisruptionBudget.enabled: false
alloy.clustering.enabled: false
alloy.access: open
alloy.storagePath: /tmp/alloy
alloy.initialDelaySeconds: 10
alloy.periodSeconds: 10
{{- $pod := .Values.global.podSecurityContext | default dict }}
{{- if and $user (not (or $pod.runAsUser $pod.runAsNonRoot (get ($alloy.securityContext | default dict) "runAsNonRoot"))) }}
# Run as root, like Alloy's image, to read host files and volumes written by Alloy. The collector image defaults to user 473.
alloy.securityContext.runAsUser: 0
{{- end }}
{{- end }}
{{- if or $alloy.clustering.enabled (and .Values.preset (kindIs "invalid" $alloy.clustering.enabled)) }}
# Peers need HTTP/2, but a service mesh proxies a port whose name starts with "http" as HTTP/1.1.
alloy.clustering.appProtocol: tcp
{{- end }}
{{- if not $budget.minAvailable }}
controller.podDisruptionBudget.maxUnavailable: 1
{{- end }}
# `helm template` prints hooks as ordinary objects, and `kubectl apply` cannot update a Job.
validation.enabled: {{ .Release.IsUpgrade }}
# A rollback runs the hooks of the restored revision, so an installation has this one too, unless it is rendered offline.
{{- $validates := (.Values.validation | default dict).enabled }}
validation.waitForReload: {{ kindIs "invalid" $validates | ternary (or .Release.IsUpgrade (.Capabilities.APIVersions.Has "apps/v1/StatefulSet")) (not (empty $validates)) }}
alloy.hostStoragePath: /var/lib/collector-pods
rbac.clusterRules:
  - apiGroups: [""]
    resources: [nodes, nodes/metrics, nodes/pods]
    verbs: [get, list, watch]
  - nonResourceURLs: [/metrics, /metrics/slis]
    verbs: [get]
# Small enough to be scheduled in a full cluster, and complete for resource quotas.
validation.resources:
  requests: {cpu: 50m, memory: 64Mi}
  limits: {cpu: 500m, memory: 256Mi}
rbac.rules:
  # discovery.kubernetes, loki.source.{kubernetes,kubernetes_events}, otelcol.processor.k8sattributes
  - apiGroups: [""]
    resources: [endpoints, events, namespaces, pods, pods/log, services]
    verbs: [get, list, watch]
  - apiGroups: [discovery.k8s.io, networking.k8s.io]
    resources: [endpointslices, ingresses]
    verbs: [get, list, watch]
  - apiGroups: [apps, extensions]
    resources: [replicasets]
    verbs: [get, list, watch]
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [get, list, watch]
  # prometheus.operator.*, {mimir,loki}.rules.kubernetes, mimir.alerts.kubernetes
  - apiGroups: [monitoring.coreos.com]
    resources: [alertmanagerconfigs, podmonitors, probes, prometheusrules, scrapeconfigs, servicemonitors]
    verbs: [get, list, watch]
  # loki.source.podlogs
  - apiGroups: [monitoring.grafana.com]
    resources: [podlogs]
    verbs: [get, list, watch]
  {{- if not .Values.preset }}
  # remote.kubernetes.*
  - apiGroups: [""]
    resources: [configmaps, secrets]
    verbs: [get, list, watch]
  {{- end }}
{{- end -}}

{{- /* Rejects values that would fail in the cluster or have an unintended effect. */ -}}
{{- define "collector.check" -}}
{{- $controller := .Values.controller -}}
{{- $scaling := $controller.autoscaling.horizontal -}}
{{- $budget := $controller.podDisruptionBudget -}}
{{- if not (has (.Values.preset | default "") (list "" "cluster")) -}}
{{- fail (printf "preset: unknown value %q; set it to cluster or omit it" .Values.preset) -}}
{{- end -}}
{{- if not (has $controller.type (list "daemonset" "deployment" "statefulset")) -}}
{{- fail (printf "controller.type: unknown value %q; set it to daemonset, deployment or statefulset" $controller.type) -}}
{{- end -}}
{{- if and $scaling.enabled $scaling.externalHPA -}}
{{- fail "controller.autoscaling.horizontal: enabled and externalHPA are both true, so two autoscalers would manage the replica count; set one of them to false" -}}
{{- end -}}
{{- if and (include "collector.hasAutoscaler" .) (gt (int $scaling.minReplicas) (int $scaling.maxReplicas)) -}}
{{- fail (printf "controller.autoscaling.horizontal: minReplicas is %v, but maxReplicas is %v; raise maxReplicas" $scaling.minReplicas $scaling.maxReplicas) -}}
{{- end -}}
{{- $memoryLimit := get ((.Values.alloy.resources | default dict).limits | default dict) "memory" | toString -}}
{{- if regexMatch "^[0-9]{1,6}m$" $memoryLimit -}}
{{- fail (printf "alloy.resources.limits.memory: %s means thousandths of a byte; write %sMi" $memoryLimit (trimSuffix "m" $memoryLimit)) -}}
{{- end -}}
{{- /* Helm lists kinds only when it is connected to a cluster. Offline, `helm template` cannot know whether KEDA is installed. */ -}}
{{- $apis := .Capabilities.APIVersions -}}
{{- if and (include "collector.hasAutoscaler" .) $scaling.signal.enabled ($apis.Has "apps/v1/StatefulSet") (not ($apis.Has "keda.sh/v1alpha1")) -}}
{{- fail "controller.autoscaling.horizontal.signal.enabled: the cluster does not serve the API keda.sh/v1alpha1; install KEDA (https://keda.sh) first, or disable signal and scale on CPU or on controller.autoscaling.horizontal.metrics" -}}
{{- end -}}
{{- $ports := list .Values.alloy.listenPort -}}
{{- range .Values.alloy.extraPorts -}}
{{- $ports = append $ports (.port | default .targetPort) -}}
{{- end -}}
{{- $ingressPort := .Values.ingress.faroPort | int -}}
{{- $isServed := false -}}
{{- range $ports -}}
{{- if eq (int .) $ingressPort -}}{{- $isServed = true -}}{{- end -}}
{{- end -}}
{{- if and .Values.ingress.enabled (not $isServed) (not .Values.ingress.extraPaths) -}}
{{- fail (printf "ingress.faroPort: the Service has no port %d; add it to alloy.extraPorts, or set faroPort to alloy.listenPort" $ingressPort) -}}
{{- end -}}
{{- include "collector.checkAccess" . -}}
{{- if .Values.collect }}{{ include "collector.checkCollect" . }}{{ end -}}
{{- $mayHaveTLS := or (not .Values.alloy.configMap.create) (contains "cert_" (toString .Values.alloy.configMap.content)) -}}
{{- if and (eq (upper .Values.alloy.listenScheme) "HTTPS") (not $mayHaveTLS) (not (contains "--cluster.enable-tls" (join " " .Values.alloy.extraArgs))) -}}
{{- fail "alloy.listenScheme: HTTPS requires --cluster.enable-tls in alloy.extraArgs or an http > tls block in the configuration; add one of them with its certificates, or use HTTP" -}}
{{- end -}}
{{- if $budget.enabled -}}
{{- if eq $controller.type "daemonset" -}}
{{- fail "controller.podDisruptionBudget: a DaemonSet's pods are not evicted, so a budget has no effect; set enabled to false or use another controller.type" -}}
{{- end -}}
{{- if and $budget.minAvailable $budget.maxUnavailable -}}
{{- fail "controller.podDisruptionBudget: minAvailable and maxUnavailable are mutually exclusive; remove one of them" -}}
{{- end -}}
{{- end -}}
{{- if and (include "collector.hasAutoscaler" .) (not $scaling.signal.enabled) (not $scaling.metrics) -}}
{{- range $resource, $target := dict "cpu" $scaling.targetCPUUtilizationPercentage "memory" $scaling.targetMemoryUtilizationPercentage -}}
{{- /* Kubernetes uses the limit if there is no request. */ -}}
{{- $resources := $.Values.alloy.resources | default dict -}}
{{- if and $target (not (or (get ($resources.requests | default dict) $resource) (get ($resources.limits | default dict) $resource))) -}}
{{- fail (printf "controller.autoscaling.horizontal: the utilization target is a percentage of the resource request, but alloy.resources.requests.%s is missing; set it" $resource) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- /* Whether the chart creates an autoscaler that manages the replica count. */ -}}
{{- define "collector.hasAutoscaler" -}}
{{- if and .Values.controller.autoscaling.horizontal.enabled (ne .Values.controller.type "daemonset") }}true{{ end -}}
{{- end -}}
