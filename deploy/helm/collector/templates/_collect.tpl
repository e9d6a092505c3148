{{- /* The values that follow from `collect`: the preset, ports, Secrets and permissions. _features.tpl has its configuration. */ -}}

{{- define "collector.collectDefaults" -}}
scrapeInterval: 60s
sampledPercent: 10
features: {}
destinations: {}
teams:
  enabled: false
  label: kubernetes.io/metadata.name
  platformNamespaces: {{ list (include "collector.namespace" .) "kube-system" | uniq | toJson }}
  minScrapeInterval: 10s
  monitorLimits: {}
  budgets: {series: 100000, logBytesPerSecond: 1000000, spansPerSecond: 2000}
  overrides: {}
{{- end -}}

{{- /* Runs before the other defaults are applied, because they depend on these values. */ -}}
{{- define "collector.applyCollect" -}}
{{- $collect := .Values.collect -}}
{{- $alloy := .Values.alloy -}}
{{- $defaults := include "collector.collectDefaults" . | fromYaml -}}
{{- if not $collect.teams }}{{ $_ := unset $collect "teams" }}{{ end -}}
{{- if not (dig "teams" "budgets" dict $collect) }}{{ $_ := unset ($collect.teams | default dict) "budgets" }}{{ end -}}
{{- include "collector.addDefaults" (list $collect $defaults) -}}
{{- if $collect.teams.enabled }}{{ $_ := set $collect "tenant" ($collect.tenant | default "_platform") }}{{ end -}}
{{- $_ := set .Values "preset" (.Values.preset | default "cluster") -}}

{{- if $collect.features.otlp -}}
  {{- $declared := list -}}
  {{- range $alloy.extraPorts }}{{ $declared = append $declared (int .targetPort) }}{{ end -}}
  {{- range $name, $port := dict "otlp-grpc" 4317 "otlp-http" 4318 -}}
    {{- if not (has $port $declared) -}}
      {{- include "collector.append" (list $alloy "extraPorts" (dict "name" $name "port" $port "targetPort" $port)) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{- if include "collector.readsLogFiles" . -}}
  {{- $_ := set $alloy.mounts "varlog" true -}}
  {{- /* The files belong to root, which needs no capability to read them. */ -}}
  {{- $context := $alloy.securityContext | default dict -}}
  {{- $root := dict "runAsUser" 0 "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) -}}
  {{- if not (or (pick $context "runAsUser" "runAsNonRoot" "privileged") (pick (.Values.global.podSecurityContext | default dict) "runAsUser" "runAsNonRoot")) -}}
    {{- include "collector.addDefaults" (list $context $root) -}}
    {{- $_ := set $alloy "securityContext" $context -}}
  {{- end -}}
{{- end -}}

{{- include "collector.mountDestinationSecrets" . -}}

{{- $rbac := .Values.rbac -}}
{{- $_ := set $rbac "rules" (concat (include "collector.featureRules" . | fromYamlArray) ($rbac.rules | default list)) -}}
{{- $_ := set $rbac "clusterRules" ($rbac.clusterRules | default list) -}}
{{- if $collect.features.monitors -}}
  {{- include "collector.append" (list $rbac "localRules" (dict "apiGroups" (list "") "resources" (list "configmaps" "secrets") "verbs" (list "get" "list" "watch"))) -}}
{{- end -}}
{{- end -}}

{{- /* Takes a map, the key of a list in it, and a new item. */ -}}
{{- define "collector.append" -}}
{{- $_ := set (first .) (index . 1) (append (index (first .) (index . 1) | default list) (last .)) -}}
{{- end -}}

{{- define "collector.readsLogFiles" -}}
{{- if and .Values.collect.features.podLogs (eq (toString .Values.controller.type) "daemonset") }}true{{ end -}}
{{- end -}}

{{- /* Passwords, tokens and certificates are files, so that a change needs no restart. */ -}}
{{- define "collector.mountDestinationSecrets" -}}
{{- range $signal, $destination := .Values.collect.destinations -}}
  {{- range $key, $file := dict "basicAuthSecret" "password" "tokenSecret" "token" "caSecret" "ca.crt" -}}
    {{- with get $destination $key -}}
      {{- $volume := printf "%s-%s" $signal (trimSuffix ".crt" $file) -}}
      {{- $secret := dict "secretName" . "items" (list (dict "key" $file "path" $file)) -}}
      {{- include "collector.append" (list $.Values.controller.volumes "extra" (dict "name" $volume "secret" $secret)) -}}
      {{- include "collector.append" (list $.Values.alloy.mounts "extra" (dict "name" $volume "mountPath" (print "/etc/collector/" $volume) "readOnly" true)) -}}
    {{- end -}}
  {{- end -}}

  {{- with $destination.basicAuthSecret -}}
    {{- $source := dict "secretKeyRef" (dict "name" . "key" "username") -}}
    {{- include "collector.append" (list $.Values.alloy "extraEnv" (dict "name" (printf "%s_USERNAME" (upper $signal)) "valueFrom" $source)) -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{- define "collector.featureRules" -}}
{{- $features := .Values.collect.features -}}
{{- $readsLogAPI := and $features.podLogs (not (include "collector.readsLogFiles" .)) -}}
{{- if or $features.annotatedPods $features.monitors $features.kubeStateMetrics $features.nodeExporter $features.podLogs $features.otlp }}
- {apiGroups: [""], resources: [pods], verbs: [list, watch]}
{{- end }}
{{- if or $features.kubelet $features.monitors }}
- {apiGroups: [""], resources: [nodes], verbs: [list, watch]}
{{- end }}
{{- if $features.kubelet }}
- {apiGroups: [""], resources: [nodes/metrics], verbs: [get]}
{{- end }}
{{- if $features.monitors }}
- {apiGroups: [monitoring.coreos.com], resources: [podmonitors, probes, scrapeconfigs, servicemonitors], verbs: [list, watch]}
- {apiGroups: [""], resources: [endpoints, services], verbs: [list, watch]}
- {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}
- {apiGroups: [networking.k8s.io], resources: [ingresses], verbs: [list, watch]}
- {apiGroups: [""], resources: [events], verbs: [create]}
{{- end }}
{{- if $readsLogAPI }}
- {apiGroups: [""], resources: [pods, pods/log], verbs: [get]}
{{- end }}
{{- if $features.events }}
- {apiGroups: [""], resources: [events], verbs: [list, watch]}
{{- end }}
{{- if .Values.collect.teams.enabled }}
- {apiGroups: [""], resources: [namespaces], verbs: [list, watch]}
{{- end }}
{{- end -}}

{{- /* Rejects other values that contradict `collect`. The schema checks its own keys. */ -}}
{{- define "collector.checkCollect" -}}
{{- $controller := .Values.controller -}}
{{- if not .Values.alloy.configMap.create -}}
{{- fail "collect: the chart cannot add features to an existing ConfigMap; remove alloy.configMap.create, and put your components in alloy.configMap.content" -}}
{{- end -}}
{{- if and .Values.rbac.create .Values.rbac.namespaces -}}
{{- fail "collect: the features read all namespaces, which Roles do not allow; remove rbac.namespaces" -}}
{{- end -}}
{{- $isSingle := and (ne $controller.type "daemonset") (le (int $controller.replicas) 1) (not (include "collector.hasAutoscaler" .)) -}}
{{- if not (or .Values.alloy.clustering.enabled $isSingle) -}}
{{- fail "collect: without clustering, every pod would collect everything; remove alloy.clustering.enabled, or set controller.replicas to 1" -}}
{{- end -}}
{{- end -}}
