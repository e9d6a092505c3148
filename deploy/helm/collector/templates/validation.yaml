{{- /*
A hook that runs `collector validate` with the new image, flags and configuration before Helm changes anything. Running pods
keep their last valid configuration, so a mistake would otherwise pass the upgrade and crash the next pod that starts.

It runs before the release's objects are updated, so it must not require any of them. Validation reports a missing file or
variable as a warning, except for some files that the configuration includes.
*/ -}}
{{- include "collector.prepare" . -}}
{{- $alloy := .Values.alloy -}}
{{- $controller := .Values.controller -}}
{{- $includesMountedFiles := and $alloy.configMap.create $alloy.mounts.extra (regexMatch `import\.file|scrape_config_files|\$\{file:` (include "collector.configMapData" .)) -}}
{{- if and .Values.validation.enabled $alloy.configMap.create (not $alloy.command) (not $includesMountedFiles) }}
{{- $name := printf "%s-validate" (include "collector.fullname" . | trunc 54 | trimSuffix "-") }}
{{- $namespace := include "collector.namespace" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  labels:
    {{- include "collector.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
data:
  {{- include "collector.configMapData" . }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  labels:
    {{- include "collector.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  # Keeps the log of a failure for tools that do not print it.
  ttlSecondsAfterFinished: 600
  template:
    # The selector labels would make the pod a peer, and a mesh's sidecar would keep it running.
    metadata:
      labels:
        {{- merge (dict "sidecar.istio.io/inject" "false") ($controller.podLabels | default dict) | toYaml | nindent 8 }}
      annotations:
        linkerd.io/inject: disabled
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      {{- /* The account can provide pull secrets, and on OpenShift the permission for the security context. */}}
      {{- $account := include "collector.serviceAccountName" . }}
      {{- if or (not .Values.serviceAccount.create) (lookup "v1" "ServiceAccount" $namespace $account) }}
      serviceAccountName: {{ $account }}
      {{- end }}
      {{- $inherited := dict
        "imagePullSecrets" (.Values.global.image.pullSecrets | default .Values.image.pullSecrets)
        "securityContext" .Values.global.podSecurityContext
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
        {{- include "collector.validationContainer" . | nindent 8 }}
      volumes:
        - name: config
          configMap:
            name: {{ $name }}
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
