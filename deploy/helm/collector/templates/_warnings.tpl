{{- /*
Lists values that install but do not work as intended, one per line. These are not errors, because a values file that an earlier
version or Alloy's chart accepted must still install. `collector.check` has the errors.
*/ -}}
{{- define "collector.warnings" -}}
{{- $warnings := print (include "collector.keyWarnings" .) (include "collector.configurationWarnings" .) (include "collector.containerWarnings" .) (include "collector.workloadWarnings" .) -}}
{{- if and .Release.IsUpgrade .Values.alloy.configMap.create -}}
  {{- $warnings = print $warnings (include "collector.urlVariableWarnings" .) -}}
{{- end -}}
{{- range splitList "\n" $warnings | compact -}}
  {{- printf "WARNING: %s\n" . -}}
{{- end -}}
{{- end -}}

{{- define "collector.configurationWarnings" -}}
{{- $configMap := .Values.alloy.configMap -}}
{{- $content := toString $configMap.content -}}

{{- $isPresetConfiguration := and .Values.preset $configMap.create (or .Values.collect (not $configMap.content)) -}}
{{- if and $configMap.externalLabels (not $isPresetConfiguration) -}}
  {{- print "alloy.configMap.externalLabels: only the preset's configuration uses this key; move the labels to external_labels in your own\n" -}}
{{- end -}}

{{- $discovers := regexMatch `discovery\.kubernetes|prometheus\.operator` $content -}}
{{- if and .Values.rbac.create .Values.rbac.namespaces $discovers (not (contains "namespaces" $content)) -}}
  {{- print "rbac.namespaces: the configuration discovers in all namespaces, which the Roles do not allow; set `namespaces` in each discovery\n" -}}
{{- end -}}
{{- end -}}

{{- define "collector.containerWarnings" -}}
{{- $alloy := .Values.alloy -}}
{{- $probe := $alloy.livenessProbe | default dict -}}
{{- $tcpProbe := printf "use tcpSocket: {port: %v}" $alloy.listenPort -}}

{{- $probePath := get ($probe.httpGet | default dict) "path" | toString -}}
{{- if contains "/-/healthy" $probePath -}}
  {{- printf "alloy.livenessProbe: /-/healthy fails when a backend is down, so Kubernetes would restart all pods; %s\n" $tcpProbe -}}
{{- end -}}

{{- with include "collector.missingProgram" ($probe.exec | default dict).command -}}
  {{- printf "alloy.livenessProbe: the image has no program %s, so the probe fails; %s\n" . $tcpProbe -}}
{{- end -}}

{{- range $name := list "postStart" "preStop" -}}
  {{- $hook := get ($alloy.lifecycle | default dict) $name | default dict -}}
  {{- with include "collector.missingProgram" ($hook.exec | default dict).command -}}
    {{- printf "alloy.lifecycle.%s: the image has no program %s, so the hook fails; for a delay, use sleep: {seconds: 10}\n" $name . -}}
  {{- end -}}
{{- end -}}

{{- with include "collector.missingProgram" $alloy.command -}}
  {{- printf "alloy.command: the image has no program %s, so the container cannot start; remove the key\n" . -}}
{{- end -}}

{{- $limits := ($alloy.resources | default dict).limits | default dict -}}
{{- if and .Values.preset $limits (not $limits.memory) -}}
  {{- print "alloy.resources.limits: there is no memory limit, so the collector may use all memory of its node; set limits.memory\n" -}}
{{- end -}}

{{- $isLoopback := regexMatch "^(127\\.|localhost$|\\[::1\\]$)" (toString $alloy.listenAddr) -}}
{{- if and $isLoopback $alloy.enableHttpServerPort -}}
  {{- print "alloy.listenAddr: the readiness probe cannot reach a loopback address, so the pods never become ready; use 0.0.0.0, or set alloy.enableHttpServerPort to false\n" -}}
{{- end -}}
{{- end -}}

{{- define "collector.workloadWarnings" -}}
{{- $controller := .Values.controller -}}

{{- if and $controller.volumeClaimTemplates (ne $controller.type "statefulset") -}}
  {{- printf "controller.volumeClaimTemplates: a %s has no volume claims, so the key has no effect; set controller.type to statefulset\n" $controller.type -}}
{{- end -}}

{{- if include "collector.needsHostStorage" . -}}
  {{- with include "collector.hostStorageObstacle" . -}}
    {{- printf "alloy.storagePath: log positions are lost with the pod, because %s; a replacement sends the node's logs again unless you mount a volume there with alloy.mounts.extra\n" . -}}
  {{- end -}}
{{- end -}}

{{- $signal := $controller.autoscaling.horizontal.signal -}}
{{- if and $signal.enabled (gt (float64 $signal.target) 1.0) -}}
  {{- print "controller.autoscaling.horizontal.signal.target: a pod is full at 1, so no pod is added in time; use a fraction such as 0.7\n" -}}
{{- end -}}

{{- if and $controller.autoscaling.vertical.enabled (not (.Capabilities.APIVersions.Has "autoscaling.k8s.io/v1")) -}}
  {{- print "controller.autoscaling.vertical.enabled: the API autoscaling.k8s.io/v1 is not available, so no autoscaler is created; install the Vertical Pod Autoscaler first\n" -}}
{{- end -}}
{{- end -}}

{{- /* The quoted program of a command, unless it is the collector, which is the only program in the image. */ -}}
{{- define "collector.missingProgram" -}}
{{- if and . (kindIs "slice" .) -}}
  {{- $program := first . | toString -}}
  {{- if not (has $program (list "collector" "/usr/bin/collector")) -}}
    {{- quote $program -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{- /* A pod without the variable of a URL becomes ready, but delivers nothing. A webhook or the image may still provide it. */ -}}
{{- define "collector.urlVariableWarnings" -}}
{{- $container := include "collector.container" . | fromYamlArray | first -}}
{{- $defined := list -}}
{{- range $container.env }}{{ $defined = append $defined .name }}{{ end -}}

{{- range regexFindAll `(?m)^[^/\n]*\burl\s*=\s*sys\.env\("\w+"\)[ }]*$` (include "collector.configMapData" .) -1 -}}
  {{- $variable := splitList `"` . | initial | last -}}
  {{- if not (or $container.envFrom (has $variable $defined)) -}}
    {{- printf "alloy.extraEnv: the configuration reads a URL from %s, which is not set; add it to this list, which Helm replaces as a whole\n" $variable -}}
  {{- end -}}
{{- end -}}
{{- end -}}
