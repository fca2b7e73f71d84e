{{/*
The StatefulSets of this deployment by name, as YAML. Each is its values laid over the common `pod` and `config`, and:

  component    `single`, `cluster` or the role
  target       for `--target`
  certificate  `voter` or `node`; none for `single`
  zone         of a live store
*/}}
{{- define "takt.workloads" -}}
{{- $all := dict }}
{{- if eq .Values.deployment "single" }}
  {{- $_ := set $all "single" (merge (dict "component" "single" "target" "all" "replicas" 1) .Values.single) }}
{{- else if eq .Values.deployment "cluster" }}
  {{- $_ := set $all "cluster" (merge (dict "component" "cluster" "target" "all" "certificate" "voter") .Values.cluster) }}
{{- else }}
  {{- /* The console shows traces only where its process is a query frontend, too. */}}
  {{- $special := dict
    "control-plane" (dict "target" "control-plane,query-frontend" "certificate" "voter")
    "ruler" (dict "target" "query-frontend" "config" (dict "ruler" (dict "enabled" true))) }}
  {{- range $role, $values := .Values.roles }}
    {{- $it := dict "component" $role "target" $role "certificate" "node" }}
    {{- $it = mergeOverwrite $it (deepCopy (omit $values "zones")) (get $special $role | default dict) }}
    {{- if $values.zones }}
      {{- range $zone, $own := $values.zones }}
        {{- $_ := set $all (print $role "-" $zone) (mergeOverwrite (deepCopy $it) (deepCopy $own) (dict "zone" $zone)) }}
      {{- end }}
    {{- else if or $it.replicas $it.autoscaling }}
      {{- $_ := set $all $role $it }}
    {{- end }}
  {{- end }}
{{- end }}
{{- range $name, $it := $all }}
  {{- $_ := set $all $name (mergeOverwrite (deepCopy (pick $.Values "pod" "config")) $it) }}
{{- end }}
{{- toYaml $all }}
{{- end }}

{{/* What the chart decides of the configuration of (root, workload). Values may set none of it. */}}
{{- define "takt.fixedConfig" -}}
{{- $ := first . }}
{{- $it := last . }}
{{- $host := include "takt.listenHost" $ -}}
data_dir: /var/lib/takt
auth: {{ $.Values.auth.required | ternary "required" "off" | quote }}
open_to_everybody: {{ not $.Values.auth.required }}
server:
  http_listen_address: "{{ $host }}:3200"
  grpc_listen_address: "{{ $host }}:9095"
  drain_budget: {{ int $.Values.rollout.drainSeconds }}s
receivers:
  otlp:
    grpc: { endpoint: "{{ $host }}:4317" }
    http: { endpoint: "{{ $host }}:4318" }
cluster:
  enabled: {{ ne $.Values.deployment "single" }}
control:
  node: ${POD_NAME}
  {{- if $.Values.auth.adminTokenSecret | and (ne ($it.certificate | default "") "node") }}
  auth: { admin_token_file: /etc/takt-admin/token }
  {{- end }}
  {{- if $it.certificate }}
  zone: {{ $it.zone | default "${ZONE:-default}" | quote }}
  listen_address: "{{ $host }}:9096"
  advertise_address: ${POD_NAME}.{{ include "takt.domain" $ }}:9096
  tls:
    cert_file: /etc/takt-tls/tls.crt
    key_file: /etc/takt-tls/tls.key
    ca_file: /etc/takt-tls/ca.crt
    voters: CN=takt-voter
  {{- end }}
  {{- if eq ($it.certificate | default "") "node" }}
  {{- $voters := list }}
  {{- range until (int (index $.Values.roles "control-plane" "replicas")) }}
    {{- $voters = append $voters (printf "%s-control-plane-%d.%s:9096" (include "takt.name" $) . (include "takt.domain" $)) }}
  {{- end }}
  addresses: {{ join "," $voters }}
  {{- end }}
{{- end }}

{{/* The whole file of (root, workload). */}}
{{- define "takt.config" -}}
{{- $ := first . }}
{{- $it := last . }}
{{- $config := dict }}
{{- if eq $it.component "canary" }}
  {{- $url := printf "%%s://%s-%%s.%s.svc:%%d" (include "takt.name" $) $.Release.Namespace }}
  {{- $otlp := include "takt.scheme" (dict "server" (dig "receivers" "otlp" dict $it.config)) }}
  {{- $_ := set $config "canary" (dict
    "api_url" (printf $url (include "takt.scheme" $it.config | lower) "query" 3200)
    "otlp_url" (printf $url (lower $otlp) "otlp" 4318)) }}
{{- end }}
{{- $config = mergeOverwrite $config (deepCopy $it.config) (include "takt.fixedConfig" . | fromYaml) }}
{{- if not $.Values.auth.required }}
  {{- /* Grafana forwards browsers' headers. Takt accepts the longer and shorter names of a Service by default. */}}
  {{- $hosts := $config.server.allowed_hosts | default list }}
  {{- range $service := list "query" "admin" }}
    {{- $hosts = append $hosts (printf "%s-%s.%s" (include "takt.name" $) $service $.Release.Namespace) }}
  {{- end }}
  {{- $_ := set $config.server "allowed_hosts" (uniq $hosts) }}
{{- end }}
{{- toYaml $config }}
{{- end }}
