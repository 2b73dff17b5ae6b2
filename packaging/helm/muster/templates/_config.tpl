{{/* cluster.toml: .Values.config with the chart's hosts and administrators, and .Values.extraConfig. */}}
{{- define "muster.config" -}}
{{- $prefix := include "muster.fullname" . }}
{{- $config := merge (deepCopy .Values.config) (dict "user" "muster" "access" dict "policy" dict) }}

{{- $controllers := list }}
{{- range include "muster.controllers" . | splitList "," }}
  {{- $controllers = append $controllers (dict "name" .) }}
{{- end }}
{{- $_ := set $config "controller" $controllers }}

{{- range $name, $pool := include "muster.pools" . | fromYaml }}
  {{- $_ := set $config "nodeset" (append ($config.nodeset | default list) (dict "name" $name "feature" $name)) }}
  {{- if $pool.replicas }}
    {{- $node := deepCopy $pool.node }}
    {{- $_ := set $node "names" (printf "%s-%s-[0-%d]" $prefix $name (sub $pool.replicas 1)) }}
    {{- $_ := set $node "features" (prepend ($node.features | default list) $name | uniq) }}
    {{- $_ := set $config "node" (append ($config.node | default list) $node) }}
  {{- end }}
{{- end }}

{{- /* The Jobs that apply this file join as login hosts, and run as muster-helm. */}}
{{- $hosts := printf "%s-login-[0-%d],%s-prepare,%s-finish" $prefix (sub .Values.login.replicas 1) $prefix $prefix }}
{{- $_ := set $config.access "login_hosts" (list $hosts $config.access.login_hosts | compact | join ",") }}
{{- $administrators := prepend ($config.policy.administrators | default list) "muster-helm" }}
{{- range $name, $user := .Values.users }}
  {{- if $user.admin }}
    {{- $administrators = append $administrators $name }}
  {{- end }}
{{- end }}
{{- $_ := set $config.policy "administrators" (uniq $administrators) -}}

# Generated from the values of the Helm release {{ .Release.Name }}. The next helm upgrade reverts other changes.
{{- include "muster.toml" $config }}
{{ .Values.extraConfig }}
{{- end }}

{{/* A map as a TOML document. Helm's toToml would write the values' integers as floats. */}}
{{- define "muster.toml" -}}
{{- $tables := "" }}
{{- range $key, $value := . }}
  {{- if kindIs "map" $value }}
    {{- $tables = printf "%s\n\n[%s]%s" $tables $key (include "muster.tomlKeys" $value) }}
  {{- else if kindIs "slice" $value }}
    {{- range $value }}
      {{- $tables = printf "%s\n\n[[%s]]%s" $tables $key (include "muster.tomlKeys" .) }}
    {{- end }}
  {{- else }}
    {{- include "muster.tomlKeys" (dict $key $value) }}
  {{- end }}
{{- end }}
{{- $tables }}
{{- end }}

{{- define "muster.tomlKeys" -}}
{{- range $key, $value := . }}
{{- if not (kindIs "invalid" $value) }}
{{ $key }} = {{ include "muster.tomlValue" $value }}
{{- end }}
{{- end }}
{{- end }}

{{- define "muster.tomlValue" -}}
{{- $items := list }}
{{- if kindIs "map" . }}
  {{- range $key, $value := . }}
    {{- $items = append $items (printf "%s = %s" (toRawJson $key) (include "muster.tomlValue" $value)) }}
  {{- end }}
  {{- printf "{%s}" (join ", " $items) }}
{{- else if kindIs "slice" . }}
  {{- range . }}
    {{- $items = append $items (include "muster.tomlValue" .) }}
  {{- end }}
  {{- printf "[%s]" (join ", " $items) }}
{{- else }}
  {{- toRawJson . }}
{{- end }}
{{- end }}
