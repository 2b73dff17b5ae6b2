apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "muster.fullname" . }}
  labels: {{- include "muster.labels" . | nindent 4 }}
data:
  cluster.toml: | {{- include "muster.config" . | trim | nindent 4 }}
  passwd: {{ include "muster.passwd" . | quote }}
  group: {{ include "muster.group" . | quote }}
  {{- include "muster.systemPasswd" . | nindent 2 }}
  volumes: "{{ range .Values.sharedVolumes }}{{ if not .existingClaim }}{{ .mountPath }} {{ end }}{{ end }}"
  {{- range $name, $user := .Values.users }}
  keys.{{ $name }}: {{ join "\n" $user.sshKeys | printf "%s\n" | quote }}
  {{- end }}
  {{- (.Files.Glob "files/{controller.sh,host.sh,sshd_config}").AsConfig | nindent 2 }}
