{{- define "muster.systemAccounts" }}root nobody nogroup sshd muster muster-helm muster-policy{{ end }}

{{/* The lines that the chart adds to /etc/passwd. muster runs the controllers, and muster-helm the Jobs. */}}
{{- define "muster.passwd" -}}
muster:*:681:681::/tmp:/usr/sbin/nologin
muster-helm:*:682:682::/tmp:/usr/sbin/nologin
{{ $names := dict }}
{{- range $name, $user := .Values.users }}
{{- $uid := int64 $user.uid | toString }}
{{- if has $name (include "muster.systemAccounts" . | splitList " ") }}
  {{- fail (printf "users.%s: the name belongs to a system account; choose another" $name) }}
{{- end }}
{{- if hasKey $names $uid }}
  {{- fail (printf "users.%s: %s has the uid %s too; choose another" $name (get $names $uid) $uid) }}
{{- end }}
{{- $_ := set $names $uid $name -}}
{{ $name }}:*:{{ $uid }}:{{ $uid }}::/home/{{ $name }}:{{ $user.shell | default "/bin/bash" }}
{{ end }}
{{- end }}

{{/* The lines that the chart adds to /etc/group. */}}
{{- define "muster.group" -}}
muster:x:681:
muster-helm:x:682:
{{ $names := dict }}
{{- range $name, $user := .Values.users }}
{{- $_ := set $names (int64 $user.uid | toString) $name -}}
{{ $name }}:x:{{ int64 $user.uid }}:
{{ end }}
{{- range $name, $group := .Values.groups }}
{{- $gid := int64 $group.gid | toString }}
{{- if or (hasKey $names $gid) (hasKey $.Values.users $name) (has $name (include "muster.systemAccounts" . | splitList " ")) }}
  {{- fail (printf "groups.%s: a user or another group has its name or gid; choose another" $name) }}
{{- end }}
{{- range $group.members }}
  {{- if not (hasKey $.Values.users .) }}
    {{- fail (printf "groups.%s: the member %s is not among the users" $name .) }}
  {{- end }}
{{- end }}
{{- $_ := set $names $gid $name -}}
{{ $name }}:x:{{ $gid }}:{{ join "," $group.members }}
{{ end }}
{{- end }}

{{/* The whole /etc/passwd and /etc/group of the unprivileged pods, as keys of a ConfigMap. */}}
{{- define "muster.systemPasswd" -}}
system-passwd: |
  root:*:0:0::/root:/usr/sbin/nologin
  nobody:*:65534:65534::/nonexistent:/usr/sbin/nologin
  {{- include "muster.passwd" . | trim | nindent 2 }}
system-group: |
  root:x:0:
  nogroup:x:65534:
  {{- include "muster.group" . | trim | nindent 2 }}
{{- end }}

{{- define "muster.systemPasswdMounts" -}}
- {name: chart, mountPath: /etc/passwd, subPath: system-passwd}
- {name: chart, mountPath: /etc/group, subPath: system-group}
{{- end }}
