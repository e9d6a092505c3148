{{- /*
A hook that runs `collector plan` after the validation. It prints what the new configuration changes in the running pods, and
fails only if a remaining job would lose all its targets.
*/ -}}
{{- include "collector.prepare" . -}}
{{- $hasService := or .Values.service.enabled (include "collector.hasHeadlessService" .) -}}
{{- if and (include "collector.validates" .) $hasService }}
{{- $service := print (include "collector.fullname" .) (empty .Values.service.enabled | ternary "-cluster" "") }}
{{- $failOn := empty .Values.validation.allowLostJobs | ternary "lost-job" "never" }}
{{- $args := concat (list "plan" (include "collector.configPath" .) (print "--fail-on=" $failOn)) (include "collector.planFlags" . | fromJsonArray) }}
{{- $container := include "collector.clientContainer" (dict "root" . "service" $service "args" $args) }}
{{- include "collector.hookJob" (dict "root" . "name" "plan" "configMap" "validate" "events" "pre-upgrade" "weight" 1 "container" $container "isClient" true) }}
{{- end }}

{{- /* The pods' flags that determine how the file is read, as JSON. `plan` accepts no others. */ -}}
{{- define "collector.planFlags" -}}
{{- $running := include "collector.container" . | fromYamlArray | first -}}
{{- $flags := list -}}
{{- $previous := "" -}}
{{- range $running.args -}}
  {{- $isValue := regexMatch `^--(config\.(format|extra-args)|stability\.level)$` $previous -}}
  {{- if or $isValue (regexMatch `^--(config\.|stability\.level)` .) }}{{ $flags = append $flags . }}{{ end -}}
  {{- $previous = . -}}
{{- end -}}
{{- toJson $flags -}}
{{- end -}}
