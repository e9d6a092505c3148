{{- /*
The generated cluster key. A rollback restores the objects of a stored revision, so the Secret stays out of the revisions:

  - An installation creates it as a hook.
  - An upgrade may run without hooks. If the Secret is missing, or belongs to a revision of chart 1.3.0, it is an ordinary
    object of this one revision. Its resource policy then keeps it when the next revision omits it.
  - Without access to the cluster, it is an ordinary object, because Argo CD would replace a hook at every sync.
*/ -}}
{{- include "collector.prepare" . -}}
{{- $keySecret := .Values.alloy.clustering.keySecret -}}
{{- $name := include "collector.keySecret" . -}}
{{- if and $name (not $keySecret.name) -}}
{{- $namespace := include "collector.namespace" . -}}
{{- $present := lookup "v1" "Secret" $namespace $name | default dict -}}
{{- $key := dig "data" $keySecret.key "" $present -}}
{{- $isKept := eq (dig "metadata" "annotations" "helm.sh/resource-policy" "" $present) "keep" -}}
{{- if not (and $key $isKept) }}
{{- /* In a cluster, even an empty list is an object. */}}
{{- $isConnected := or $present (lookup "v1" "Secret" .Release.Namespace "") }}
{{- if not $isConnected }}
# WARNING: alloy.clustering.keySecret: `helm template` and Argo CD generate a new key each time, and pods with different keys reject each other; with those tools, create a Secret and set its name
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  {{- include "collector.metadata" (list . "-cluster-key") | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
    {{- if and $isConnected .Release.IsInstall }}
    helm.sh/hook: pre-install
    # Lets a later revision contain the Secret.
    meta.helm.sh/release-name: {{ .Release.Name | quote }}
    meta.helm.sh/release-namespace: {{ .Release.Namespace | quote }}
    {{- end }}
data:
  {{ $keySecret.key }}: {{ $key | default (randAlphaNum 64 | b64enc) }}
{{- end }}
{{- end }}
