{{- /* The dashboards and rules of deploy/mixin. Helm reads only files inside the chart, so `mixin` holds copies. */ -}}
{{- include "collector.prepare" . -}}
{{- $mixin := .Values.mixin | default dict -}}
{{- if $mixin.dashboards }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "collector.metadata" (list . "-dashboards") | nindent 2 }}
    {{- merge (dict) ($mixin.labels | default dict) (dict "grafana_dashboard" "1") | toYaml | nindent 4 }}
data:
  {{- range $path, $_ := .Files.Glob "mixin/dashboards/*.json" }}
  {{ base $path }}: {{ $.Files.Get $path | fromJson | toJson | quote }}
  {{- end }}
{{- end }}
{{- if $mixin.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "collector.metadata" (list . "") | nindent 2 }}
    {{- with $mixin.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  groups:
    {{- concat (.Files.Get "mixin/alerts.yaml" | fromYaml).groups (.Files.Get "mixin/rules.yaml" | fromYaml).groups | toYaml | nindent 4 }}
{{- end }}
