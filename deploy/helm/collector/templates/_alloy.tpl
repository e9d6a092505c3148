{{- /* Aliases for the named templates that a values file for Alloy's chart may use. */ -}}
{{- define "alloy.name" }}{{ include "collector.name" . }}{{ end -}}
{{- define "alloy.fullname" }}{{ include "collector.fullname" . }}{{ end -}}
{{- define "alloy.namespace" }}{{ include "collector.namespace" . }}{{ end -}}
{{- define "alloy.labels" }}{{ include "collector.labels" . }}{{ end -}}
{{- define "alloy.selectorLabels" }}{{ include "collector.selector" . }}{{ end -}}
{{- define "alloy.serviceAccountName" }}{{ include "collector.serviceAccountName" . }}{{ end -}}
