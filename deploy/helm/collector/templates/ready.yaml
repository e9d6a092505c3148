{{- /*
A hook that runs `collector ready` after an upgrade or a rollback. The pods get a new configuration up to a minute after Helm has
stored it, so Helm would otherwise succeed before any of them has accepted it.
*/ -}}
{{- include "collector.prepare" . -}}
{{- $alloy := .Values.alloy -}}
{{- if and .Values.validation.waitForReload $alloy.configMap.create (not $alloy.command) }}
{{- $hook := dict "root" . "name" "ready" "configMap" "ready" "events" "post-upgrade,post-rollback" "weight" 0 "isClient" true }}
{{- include "collector.hookConfigMap" $hook }}

{{- $service := printf "%s-cluster" (include "collector.fullname" .) }}
{{- if not (include "collector.hasHeadlessService" .) }}
{{- $service = include "collector.hookName" (list . "ready") }}
---
# Gives the hook the address of each pod.
apiVersion: v1
kind: Service
metadata:
  {{- include "collector.hookMetadata" (set (pick $hook "root" "name" "events") "weight" -1) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "collector.selector" . | nindent 4 }}
  ports:
    - name: hook
      port: {{ $alloy.listenPort }}
{{- end }}

{{- /* The timeout is below Helm's default, so that the log names the pods. */}}
{{- $args := list "ready" (print "--config=" (include "collector.configPath" .)) (print "--revision=" .revision) "--timeout=4m" }}
{{- $container := include "collector.clientContainer" (dict "root" . "service" $service "args" $args) }}
{{- include "collector.hookJob" (set $hook "container" $container) }}
{{- end }}
