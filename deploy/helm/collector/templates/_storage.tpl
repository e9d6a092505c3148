{{- /* The volume at storagePath, and its size limit. */ -}}

{{- /* Whether the user mounts a volume at storagePath or at a parent directory. */ -}}
{{- define "collector.isStorageMounted" -}}
{{- $path := printf "%s/" (trimSuffix "/" .Values.alloy.storagePath) -}}
{{- range .Values.alloy.mounts.extra -}}
{{- if hasPrefix (printf "%s/" (trimSuffix "/" .mountPath)) $path }}true{{ end -}}
{{- end -}}
{{- end -}}

{{- /* Whether the pods read the logs of their host, and the user has given their positions no volume. */ -}}
{{- define "collector.needsHostStorage" -}}
{{- $mounts := .Values.alloy.mounts -}}
{{- $controller := .Values.controller -}}
{{- $hasClaim := and .Values.preset $controller.volumeClaimTemplates (eq $controller.type "statefulset") -}}
{{- if and (or $mounts.varlog $mounts.dockercontainers) (not $hasClaim) (not (include "collector.isStorageMounted" .)) }}true{{ end -}}
{{- end -}}

{{- /* The reason why the pods cannot use a directory of their host, if any. */ -}}
{{- define "collector.hostStorageObstacle" -}}
{{- $controller := .Values.controller -}}
{{- $user := dig "runAsUser" (dig "runAsUser" "" (.Values.global.podSecurityContext | default dict)) (.Values.alloy.securityContext | default dict) -}}
{{- $surge := dig "rollingUpdate" "maxSurge" 0 ($controller.updateStrategy | default dict) | toString -}}
{{- if not .Values.alloy.hostStoragePath -}}
alloy.hostStoragePath is empty
{{- else if ne (toString $user) "0" -}}
only root can write to a host directory that Kubernetes creates
{{- else if or (eq $controller.type "deployment") (not (has $surge (list "0" "0%"))) -}}
two pods of a node would share a host directory
{{- end -}}
{{- end -}}

{{- /* The directory of the host that the chart mounts at storagePath, if any. */ -}}
{{- define "collector.hostStorage" -}}
{{- if and (include "collector.needsHostStorage" .) (not (include "collector.hostStorageObstacle" .)) -}}
{{- printf "%s/%s/%s" (trimSuffix "/" .Values.alloy.hostStoragePath) (include "collector.namespace" .) (include "collector.fullname" .) -}}
{{- end -}}
{{- end -}}

{{- /* The name of the volume that the chart mounts at storagePath, if any. */ -}}
{{- define "collector.storageVolume" -}}
{{- if include "collector.hostStorage" . -}}
collector-host-storage
{{- else if not (include "collector.isStorageMounted" .) -}}
{{- if .Values.preset -}}
{{- $claims := eq .Values.controller.type "statefulset" | ternary .Values.controller.volumeClaimTemplates list -}}
{{- dig "metadata" "name" "storage" (first $claims | default dict) -}}
{{- else -}}
{{- /* A values file for Alloy's chart may already have a volume named "storage". */ -}}
collector-storage
{{- end -}}
{{- end -}}
{{- end -}}

{{- /* The source of the volume at storagePath as JSON. */ -}}
{{- define "collector.storageSource" -}}
{{- $controller := .Values.controller -}}
{{- $source := dict "emptyDir" dict -}}
{{- if and .Values.preset $controller.volumeClaimTemplates (eq $controller.type "statefulset") }}{{ $source = dict }}{{ end -}}
{{- if include "collector.hostStorage" . }}{{ $source = dict }}{{ end -}}

{{- /* The innermost mount contains the path. A mount without a volume refers to a claim. */ -}}
{{- $path := printf "%s/" (trimSuffix "/" .Values.alloy.storagePath) -}}
{{- $innermost := "" -}}
{{- range $mount := .Values.alloy.mounts.extra -}}
  {{- $directory := printf "%s/" (trimSuffix "/" $mount.mountPath) -}}
  {{- if and (hasPrefix $directory $path) (gt (len $directory) (len $innermost)) -}}
    {{- $innermost = $directory -}}
    {{- $source = dict -}}
    {{- range $controller.volumes.extra }}{{ if eq (toString .name) (toString $mount.name) }}{{ $source = . }}{{ end }}{{ end -}}
  {{- end -}}
{{- end -}}
{{- toJson $source -}}
{{- end -}}

{{- /* The value of COLLECTOR_STORAGE_LIMIT, if the storage is ephemeral and the user does not set the variable. */ -}}
{{- define "collector.storageLimit" -}}
{{- $source := include "collector.storageSource" . | fromJson -}}
{{- $emptyDir := $source.emptyDir | default dict -}}
{{- $isSet := false -}}
{{- range .Values.alloy.extraEnv }}{{ $isSet = or $isSet (eq (toString .name) "COLLECTOR_STORAGE_LIMIT") }}{{ end -}}

{{- /* The collector detects the size of a volume in memory. */ -}}
{{- if and (hasKey $source "emptyDir") (not $emptyDir.medium) (not $isSet) -}}
{{- if regexMatch "^[1-9][0-9]*[MG]i?$" (toString $emptyDir.sizeLimit) -}}
value: {{ printf "%sB" $emptyDir.sizeLimit }}
{{- else -}}
{{- /* This includes a limit that GKE Autopilot or a LimitRange adds. Without one, it is the node's allocatable storage. */ -}}
valueFrom:
  resourceFieldRef:
    resource: limits.ephemeral-storage
    divisor: "1"
{{- end -}}
{{- end -}}
{{- end -}}
