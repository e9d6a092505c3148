{{- /* Rejects values with which the UI and API would be unreachable, or would lack their password. */ -}}
{{- define "collector.checkAccess" -}}
{{- $alloy := .Values.alloy -}}
{{- $content := toString $alloy.configMap.content -}}
{{- if not (has $alloy.access (list "open" "local")) -}}
{{- fail (printf "alloy.access: unknown value %q; set it to open or local" (toString $alloy.access)) -}}
{{- end -}}

{{- /* A top-level block starts in the first column. Receivers have indented blocks of the same name. */ -}}
{{- $hasHTTPBlock := regexMatch `(?m)^http\s*\{` $content -}}
{{- if and $alloy.passwordSecret (or $hasHTTPBlock (not $alloy.configMap.create)) -}}
{{- fail "alloy.passwordSecret: the chart cannot add its http block to an existing ConfigMap, or to a configuration that has one; remove the key, and set the password in http > auth > basic of your configuration" -}}
{{- end -}}

{{- $hasPassword := or $alloy.passwordSecret (and $hasHTTPBlock (regexMatch `\bbasic\s*\{` $content)) -}}
{{- if and (include "collector.hasIngressToUI" .) (eq $alloy.access "local") (not $hasPassword) -}}
{{- fail "ingress: it routes to the UI and API, which deny other hosts; set alloy.passwordSecret to a Secret with the key `password`, or set alloy.access to open if the Ingress or your own ConfigMap authenticates users" -}}
{{- end -}}
{{- end -}}

{{- /* Whether the Ingress has a route to the collector's HTTP port. */ -}}
{{- define "collector.hasIngressToUI" -}}
{{- $ingress := .Values.ingress -}}
{{- $port := int .Values.alloy.listenPort -}}
{{- if $ingress.enabled -}}
  {{- if eq (int $ingress.faroPort) $port }}true{{ end -}}
  {{- range $ingress.extraPaths -}}
    {{- $isOwnService := eq (dig "backend" "service" "name" "" .) (include "collector.fullname" $) -}}
    {{- $target := dig "backend" "service" "port" dict . -}}
    {{- if and $isOwnService (or (eq (int $target.number) $port) (eq (toString $target.name) "http-metrics")) }}true{{ end -}}
  {{- end -}}
{{- end -}}
{{- end -}}
