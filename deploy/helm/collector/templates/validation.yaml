{{- /*
A hook that runs `collector validate` with the new image, flags and configuration before Helm changes anything. Running pods
keep their last valid configuration, so a mistake would otherwise pass the upgrade and crash the next pod that starts.

It runs before the release's objects are updated, so it must not require any of them. Validation reports a missing file or
variable as a warning, except for some files that the configuration includes.
*/ -}}
{{- include "collector.prepare" . -}}
{{- if include "collector.validates" . }}
{{- $hook := dict "root" . "name" "validate" "configMap" "validate" "events" "pre-install,pre-upgrade" "weight" 0 }}
{{- include "collector.hookConfigMap" $hook }}
{{- include "collector.hookJob" (set $hook "container" (include "collector.validationContainer" .)) }}
{{- end }}

{{- /* The collector's container, with `validate` in place of `run`. */ -}}
{{- define "collector.validationContainer" -}}
{{- $running := include "collector.container" . | fromYamlArray | first -}}
{{- $container := pick $running "name" "image" "imagePullPolicy" "env" "envFrom" "securityContext" -}}
{{- $_ := set $container "args" (prepend (rest $running.args) "validate") -}}
{{- $_ := set $container "volumeMounts" (list (dict "name" "config" "mountPath" "/etc/alloy")) -}}
{{- $_ := set $container "resources" .Values.validation.resources -}}

{{- /* The same upgrade may create the Secrets and ConfigMaps. */ -}}
{{- range concat $container.env ($container.envFrom | default list) -}}
  {{- range pick (.valueFrom | default .) "secretRef" "configMapRef" "secretKeyRef" "configMapKeyRef" -}}
    {{- with . }}{{ $_ := set . "optional" true }}{{ end -}}
  {{- end -}}
{{- end -}}

{{- toYaml (list $container) -}}
{{- end -}}
