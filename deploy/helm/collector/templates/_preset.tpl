{{- /* The preset's maps. They are merged into the user's, so each omits the keys that would contradict those. */ -}}

{{- /* A probe or a hook can have only one handler. */ -}}
{{- define "collector.presetHandlers" -}}
{{- $alloy := .Values.alloy -}}
{{- if not (pick ($alloy.livenessProbe | default dict) "exec" "grpc" "httpGet") }}
# Does not use /-/healthy, which also fails when only the backend is down.
alloy.livenessProbe:
  tcpSocket:
    port: {{ $alloy.listenPort }}
{{- end }}

{{- $hasPreStop := ($alloy.lifecycle | default dict).preStop }}
{{- if and $alloy.extraPorts (not $hasPreStop) (semverCompare ">=1.30-0" .Capabilities.KubeVersion.Version) }}
# Gives clients that push to the pod time to notice that it is terminating.
alloy.lifecycle:
  preStop:
    sleep:
      seconds: 5
{{- end }}
{{- end -}}

{{- define "collector.presetResources" -}}
{{- $resources := .Values.alloy.resources | default dict -}}

{{- /* The autoscaler needs a CPU request. If the user sets a limit, Kubernetes requests that instead. */ -}}
{{- $requests := dict "cpu" "100m" "memory" "512Mi" -}}
{{- /* The disk queues are on an emptyDir. A larger request could exceed the default limit of a LimitRange. */ -}}
{{- if not .Values.controller.volumeClaimTemplates }}{{ $_ := set $requests "ephemeral-storage" "1Gi" }}{{ end -}}
{{- range $name, $limit := $resources.limits | default dict -}}
  {{- if $limit }}{{ $_ := unset $requests $name }}{{ end -}}
{{- end -}}
alloy.resources:
  requests: {{ toJson $requests }}
  {{- if not (hasKey $resources "limits") }}
  {{- $request := ($resources.requests | default dict).memory | default "0" }}
  {{- $isSmall := regexMatch "^(0|([0-9]{1,2}|[1-4][0-9]{2}|50[0-9])Mi?)$" (toString $request) }}
  # Without a limit, the memory budget would be that of the whole machine. A CPU limit would delay scrapes.
  limits:
    memory: {{ ternary "512Mi" $request $isSmall | toJson }}
  {{- end }}
{{- end -}}

{{- /* Takes the root context, and whether the platform lets the chart choose the user ID. */ -}}
{{- define "collector.presetSecurity" -}}
{{- $values := (first .).Values -}}
{{- $pod := $values.global.podSecurityContext | default dict -}}
{{- $container := $values.alloy.securityContext | default dict -}}

{{- $isRoot := false -}}
{{- range list $pod $container -}}
  {{- $isRoot = or $isRoot (eq (toString .runAsUser) "0") (eq (toString .runAsNonRoot) "false") -}}
{{- end -}}

{{- /* A context that requests privileges is used as written. Root without capabilities cannot read other users' files. */ -}}
{{- $isPrivileged := or $isRoot $container.privileged (contains "SYS_ADMIN" (toJson ($container.capabilities | default dict).add)) -}}
{{- if not (and $container $isPrivileged) }}
alloy.securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end }}

{{- /* The pod's context also applies to the user's containers and to the root image, which may need their own user. */ -}}
{{- $hasOtherUsers := or $values.controller.initContainers $values.controller.extraContainers (hasSuffix "-root" (toString $values.image.tag)) -}}
{{- if not (and $pod $isPrivileged) }}
global.podSecurityContext:
  seccompProfile:
    type: RuntimeDefault
  {{- if not (and $pod $hasOtherUsers) }}
  {{- if not $isRoot }}
  runAsNonRoot: true
  {{- end }}
  {{- if and (last .) (not (pick $pod "runAsUser" "runAsNonRoot")) }}
  runAsUser: 473
  runAsGroup: 473
  fsGroup: 473
  fsGroupChangePolicy: OnRootMismatch
  {{- end }}
  {{- end }}
{{- end }}
{{- end -}}
