{{- /* The `data` of a ConfigMap with the configuration. */ -}}
{{- define "collector.configMapData" -}}
  {{- $content := tpl .Values.alloy.configMap.content . }}
  {{- if .Values.collect }}
    {{- $content = print (include "collector.collectConfiguration" .) (empty $content | ternary "" "\n// ---- alloy.configMap.content\n") $content }}
  {{- else if not $content }}
    {{- $content = include "collector.defaultConfiguration" . }}
  {{- end }}
  {{- if .Values.alloy.passwordSecret }}
    {{- $api := printf `"%s/api/` (trimSuffix "/" .Values.alloy.uiPathPrefix) }}
    {{- $content = printf "%s\n\n%s" (trimSuffix "\n" $content) (.Files.Get "config/password.alloy" | replace `"/api/` $api) }}
  {{- end }}
  {{- /* The 2 sets the indentation explicitly, because the first line may be indented further. */}}
  {{ include "collector.configMapKey" . }}: |2
{{ regexReplaceAll "(?m)^(.)" (trimSuffix "\n" $content) "    ${1}" }}
{{- end -}}

{{- /* The files in config/ are not templates, so that users can copy and validate them. */ -}}
{{- define "collector.defaultConfiguration" -}}
{{- $content := .Files.Get (printf "config/%s.alloy" (.Values.preset | default "default")) -}}

{{- /* Roles do not allow a list of all pods. */ -}}
{{- if and .Values.rbac.create .Values.rbac.namespaces -}}
  {{- $names := list -}}
  {{- range .Values.rbac.namespaces }}{{ $names = append $names (quote .) }}{{ end -}}
  {{- $role := `role = "pod"` -}}
  {{- $content = replace $role (printf "%s\n\n\tnamespaces {\n\t\tnames = [%s]\n\t}" $role (join ", " $names)) $content -}}
{{- end -}}

{{- with .Values.alloy.configMap.externalLabels -}}
  {{- $writer := `prometheus.remote_write "default" {` -}}
  {{- $content = replace $writer (printf "%s\n\texternal_labels = %s\n" $writer (include "collector.labelMap" .)) $content -}}
{{- end -}}

{{- $content -}}
{{- end -}}

{{- /* A map of labels in the syntax of the configuration. */ -}}
{{- define "collector.labelMap" -}}
{{- $pairs := list -}}
{{- range $name, $value := . }}{{ $pairs = append $pairs (printf "%q = %s" $name (quote $value | default `""`)) }}{{ end -}}
{{- printf "{%s}" (join ", " $pairs) -}}
{{- end -}}
