{{- /* What validation.yaml, plan.yaml and ready.yaml have in common. */ -}}

{{- /* Whether a hook can read the whole configuration before the upgrade. */ -}}
{{- define "collector.validates" -}}
{{- $alloy := .Values.alloy -}}
{{- if and .Values.validation.enabled $alloy.configMap.create (not $alloy.command) -}}
  {{- $includesMountedFiles := and $alloy.mounts.extra (regexMatch `import\.file|scrape_config_files|\$\{file:` (include "collector.configMapData" .)) -}}
  {{- if not $includesMountedFiles }}true{{ end -}}
{{- end -}}
{{- end -}}

{{- /* Takes the root context and a suffix of at most 8 characters. */ -}}
{{- define "collector.hookName" -}}
{{- printf "%s-%s" (include "collector.fullname" (first .) | trunc 54 | trimSuffix "-") (last .) -}}
{{- end -}}

{{- define "collector.hookMetadata" -}}
name: {{ include "collector.hookName" (list .root .name) }}
namespace: {{ include "collector.namespace" .root }}
labels:
  {{- include "collector.labels" .root | nindent 2 }}
annotations:
  helm.sh/hook: {{ .events }}
  helm.sh/hook-weight: {{ quote .weight }}
  {{- /* Helm 4 prints a log as one quoted line, so the plan stays readable with `kubectl logs`. */}}
  helm.sh/hook-delete-policy: before-hook-creation{{ if ne .name "plan" }},hook-succeeded{{ end }}
{{- end -}}

{{- define "collector.hookConfigMap" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "collector.hookMetadata" (set (pick . "root" "name" "events") "weight" -1) | nindent 2 }}
data:
  {{- include "collector.configMapData" .root }}
{{- end }}

{{- /* A Job with the new configuration. A client of the pods also has the cluster key, and Helm always prints its log. */ -}}
{{- define "collector.hookJob" }}
{{- $values := .root.Values }}
{{- $controller := $values.controller }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "collector.hookMetadata" . | nindent 2 }}
    helm.sh/hook-output-log-policy: hook-failed{{ if .isClient }},hook-succeeded{{ end }}
spec:
  backoffLimit: 0
  # Keeps the log of a failure for tools that do not print it.
  ttlSecondsAfterFinished: 600
  template:
    # The selector labels would make the pod a peer, and a mesh's sidecar would keep it running.
    metadata:
      labels:
        {{- $labels := dict "sidecar.istio.io/inject" "false" "app.kubernetes.io/name" (include "collector.hookName" (list .root "hooks")) }}
        {{- merge $labels ($controller.podLabels | default dict) | toYaml | nindent 8 }}
      annotations:
        linkerd.io/inject: disabled
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      {{- /* The account can provide pull secrets, and on OpenShift the permission for the security context. */}}
      {{- $account := include "collector.serviceAccountName" .root }}
      {{- $runsAfterInstallation := hasPrefix "post-" .events }}
      {{- if or (not $values.serviceAccount.create) $runsAfterInstallation (lookup "v1" "ServiceAccount" (include "collector.namespace" .root) $account) }}
      serviceAccountName: {{ $account }}
      {{- end }}
      {{- $inherited := dict
        "imagePullSecrets" ($values.global.image.pullSecrets | default $values.image.pullSecrets)
        "securityContext" $values.global.podSecurityContext
        "nodeSelector" $controller.nodeSelector
        "tolerations" $controller.tolerations
        "affinity" (pick ($controller.affinity | default dict) "nodeAffinity") }}
      {{- range $key, $value := $inherited }}
      {{- with $value }}
      {{ $key }}:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      containers:
        {{- .container | nindent 8 }}
      volumes:
        - name: config
          configMap:
            name: {{ include "collector.hookName" (list .root .configMap) }}
        {{- if .isClient }}
        - name: temporary
          emptyDir: {}
        {{- end }}
        {{- if and .isClient (include "collector.keySecret" .root) }}
        # The same upgrade may create the Secret.
        - name: cluster-key
          secret:
            secretName: {{ include "collector.keySecret" .root }}
            optional: true
            items:
              - key: {{ $values.alloy.clustering.keySecret.key | quote }}
                path: key
        {{- end }}
{{- end }}

{{- /* A container that runs the command `args` against the pods behind `service`. */ -}}
{{- define "collector.clientContainer" -}}
{{- $alloy := .root.Values.alloy -}}
{{- $running := include "collector.container" .root | fromYamlArray | first -}}
{{- $container := pick $running "name" "image" "imagePullPolicy" "securityContext" -}}
{{- $server := printf "--server=%s://%s:%v%s" (lower $alloy.listenScheme) .service $alloy.listenPort (trimSuffix "/" $alloy.uiPathPrefix) -}}
{{- $_ := set $container "args" (append .args $server) -}}
{{- $_ := set $container "resources" .root.Values.validation.resources -}}

{{- /* `plan` needs a temporary directory, and the root file system may be read-only. */ -}}
{{- $mounts := list (dict "name" "config" "mountPath" "/etc/alloy") (dict "name" "temporary" "mountPath" "/tmp") -}}
{{- if include "collector.keySecret" .root -}}
  {{- $mounts = append $mounts (dict "name" "cluster-key" "mountPath" "/etc/collector/cluster" "readOnly" true) -}}
  {{- $_ := set $container "env" (list (dict "name" "COLLECTOR_CLUSTER_KEY_FILE" "value" "/etc/collector/cluster/key")) -}}
{{- end -}}
{{- $_ := set $container "volumeMounts" $mounts -}}

{{- toYaml (list $container) -}}
{{- end -}}
