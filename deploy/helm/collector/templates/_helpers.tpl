{{- define "collector.name" -}}
{{- .Values.nameOverride | default .Chart.Name | trunc 63 | trimSuffix "-" -}}
{{- end -}}

{{- /* The name prefix of all objects: the release name, followed by the chart name unless the release name contains it. */ -}}
{{- define "collector.fullname" -}}
{{- $name := .Values.nameOverride | default .Chart.Name -}}
{{- $long := contains $name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $name) -}}
{{- .Values.fullnameOverride | default $long | trunc 63 | trimSuffix "-" -}}
{{- end -}}

{{- define "collector.namespace" -}}
{{- .Values.namespaceOverride | default .Release.Namespace -}}
{{- end -}}

{{- /* Selector labels. They are immutable once the workload exists. */ -}}
{{- define "collector.selector" -}}
app.kubernetes.io/name: {{ include "collector.name" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "collector.labels" -}}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 | quote }}
{{ include "collector.selector" . }}
app.kubernetes.io/version: {{ regexReplaceAll "^(:|@sha256:)" (include "collector.version" .) "" | trunc 63 | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service | quote }}
{{- end -}}

{{- /* Takes the root context and a name suffix. The caller can append more labels. */ -}}
{{- define "collector.metadata" -}}
{{- $root := first . -}}
name: {{ include "collector.fullname" $root }}{{ last . }}
namespace: {{ include "collector.namespace" $root }}
labels:
  {{- include "collector.labels" $root | nindent 2 }}
{{- end -}}

{{- define "collector.serviceAccountName" -}}
{{- .Values.serviceAccount.name | default (.Values.serviceAccount.create | ternary (include "collector.fullname" .) "default") -}}
{{- end -}}

{{- /* The tag or digest suffix of the image reference. */ -}}
{{- define "collector.version" -}}
{{- with .Values.image -}}
{{- if .digest -}}
@sha256:{{ .digest | trimPrefix "sha256:" }}
{{- else -}}
:{{ .tag | default $.Chart.AppVersion }}
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "collector.image" -}}
{{- with .Values.global.image.registry | default .Values.image.registry }}{{ . }}/{{ end -}}
{{- .Values.image.repository }}{{ include "collector.version" . -}}
{{- end -}}

{{- define "collector.configMapName" -}}
{{- .Values.alloy.configMap.name | default (include "collector.fullname" .) -}}
{{- end -}}

{{- define "collector.configMapKey" -}}
{{- .Values.alloy.configMap.key | default "config.alloy" -}}
{{- end -}}

{{- define "collector.configPath" -}}
/etc/alloy/{{ include "collector.configMapKey" . }}
{{- end -}}

{{- define "collector.hasHeadlessService" -}}
{{- if or .Values.alloy.clustering.enabled (eq .Values.controller.type "statefulset") }}true{{ end -}}
{{- end -}}

{{- /* The name of the cluster key Secret. Empty if clustering is disabled or extraArgs already configures peer authentication. */ -}}
{{- define "collector.keySecret" -}}
{{- $clustering := .Values.alloy.clustering -}}
{{- $own := regexMatch "cluster\\.(key-file|enable-tls|insecure)" (join " " .Values.alloy.extraArgs) -}}
{{- if and $clustering.enabled (not $own) -}}
{{- $clustering.keySecret.name | default (printf "%s-cluster-key" (include "collector.fullname" .)) -}}
{{- end -}}
{{- end -}}

{{- define "collector.kind" -}}
{{- get (dict "daemonset" "DaemonSet" "deployment" "Deployment" "statefulset" "StatefulSet") .Values.controller.type -}}
{{- end -}}

{{- /* The URL that reports the cluster's load, reachable by autoscalers in other namespaces. */ -}}
{{- define "collector.scaleURL" -}}
{{- $alloy := .Values.alloy -}}
{{- $service := printf "%s%s.%s.svc" (include "collector.fullname" .) (.Values.service.enabled | ternary "" "-cluster") (include "collector.namespace" .) -}}
{{- printf "%s://%s:%v%s/api/v1/cluster/scale" (lower $alloy.listenScheme) $service $alloy.listenPort (trimSuffix "/" $alloy.uiPathPrefix) -}}
{{- with .Values.controller.autoscaling.horizontal.signal.target }}?target={{ . }}{{ end -}}
{{- end -}}
