{{- /* The writers of `collect.destinations`. _collect.tpl mounts their Secrets. */ -}}
{{- define "collector.destinations" -}}
{{- $collect := .Values.collect -}}
{{- $labels := dict "cluster" $collect.cluster "k8s_cluster_name" $collect.cluster -}}
{{- range $name, $value := .Values.alloy.configMap.externalLabels }}{{ $_ := set $labels $name $value }}{{ end -}}
// ---- collect.destinations
{{- with $collect.destinations.metrics }}

prometheus.remote_write "default" {
	external_labels = {{ include "collector.labelMap" $labels }}

	endpoint {
		url = {{ quote .url }}
		{{- if and $collect.tenant (not $collect.teams.enabled) }}
		headers = {"X-Scope-OrgID" = {{ quote $collect.tenant }}}
		{{- end }}
		{{- include "collector.endpointCredentials" (list "metrics" .) }}
		{{- if $collect.teams.enabled }}

		tenant {
			label       = "__tenant_id__"
			default     = {{ quote $collect.tenant }}
			drop_label  = true
			max_tenants = 2000
		}
		{{- end }}
	}
}
{{- end }}
{{- with $collect.destinations.logs }}

loki.write "default" {
	external_labels = {{ include "collector.labelMap" $labels }}

	endpoint {
		url = {{ quote .url }}
		{{- if and $collect.tenant (not $collect.teams.enabled) }}
		tenant_id = {{ quote $collect.tenant }}
		{{- end }}
		{{- include "collector.endpointCredentials" (list "logs" .) }}
		{{- if $collect.teams.enabled }}

		tenant {
			label   = "__tenant_id__"
			default = {{ quote $collect.tenant }}
		}
		{{- end }}
	}
}
{{- end }}
{{- with $collect.destinations.traces }}

{{ include "collector.traceExporter" $ }} "default" {
	client {
		endpoint = {{ quote .url }}
		{{- if and $collect.tenant (not $collect.teams.enabled) }}
		headers  = {"X-Scope-OrgID" = {{ quote $collect.tenant }}}
		{{- end }}
		{{- if or .basicAuthSecret .tokenSecret }}
		auth     = otelcol.auth.{{ empty .tokenSecret | ternary "basic" "bearer" }}.traces.handler
		{{- end }}
		{{- if .caSecret }}

		tls {
			ca_file = "/etc/collector/traces-ca/ca.crt"
		}
		{{- end }}
	}
	{{- if $collect.teams.enabled }}

	tenant {
		label      = "__tenant_id__"
		default    = {{ quote $collect.tenant }}
		drop_label = true
	}
	{{- end }}
}
{{- include "collector.traceCredentials" . }}
{{- end }}
{{ end -}}

{{- define "collector.traceExporter" -}}
otelcol.exporter.{{ eq (dig "traces" "protocol" "http" .Values.collect.destinations) "grpc" | ternary "otlp" "otlphttp" }}
{{- end -}}

{{- /* Takes the name and the values of a destination. */ -}}
{{- define "collector.endpointCredentials" -}}
{{- $signal := first . -}}
{{- $destination := last . -}}
{{- if $destination.tokenSecret }}

		bearer_token_file = "/etc/collector/{{ $signal }}-token/token"
{{- else if $destination.basicAuthSecret }}

		basic_auth {
			username      = sys.env("{{ upper $signal }}_USERNAME")
			password_file = "/etc/collector/{{ $signal }}-password/password"
		}
{{- end }}
{{- if $destination.caSecret }}

		tls_config {
			ca_file = "/etc/collector/{{ $signal }}-ca/ca.crt"
		}
{{- end }}
{{- end -}}

{{- define "collector.traceCredentials" -}}
{{- if .tokenSecret }}

local.file "traces_token" {
	filename  = "/etc/collector/traces-token/token"
	is_secret = true
}

otelcol.auth.bearer "traces" {
	token = local.file.traces_token.content
}
{{- else if .basicAuthSecret }}

otelcol.auth.basic "traces" {
	client_auth {
		username      = sys.env("TRACES_USERNAME")
		password_file = "/etc/collector/traces-password/password"
	}
}
{{- end }}
{{- end -}}
