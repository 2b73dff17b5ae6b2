{{- $name := include "muster.fullname" . }}
{{- $config := include "muster.config" . | trim }}
{{- /* A name of its own for each text, because a kubelet may still have the previous one in its cache. */}}
{{- $files := printf "%s-hooks-%s" $name (sha256sum $config | trunc 8) -}}
# The release's ConfigMap is missing or outdated while the first hooks run.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $files }}
  labels: {{- include "muster.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,post-install,pre-upgrade,post-upgrade,pre-rollback,post-rollback
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
data:
  cluster.toml: | {{- $config | nindent 4 }}
  {{- include "muster.systemPasswd" . | nindent 2 }}
  {{- (.Files.Glob "files/{install.sh,configure.sh}").AsConfig | nindent 2 }}

{{- $pools := list }}
{{- range $pool, $values := include "muster.pools" . | fromYaml }}
  {{- $pools = append $pools (printf "%s=%d" $pool (int $values.replicas)) }}
{{- end }}
{{- range $job, $events := dict "install" (include "muster.installEvents" .) "prepare" "pre-upgrade,pre-rollback" "finish" "post-install,post-upgrade,post-rollback" }}
{{- $createsSecret := and (eq $job "install") (not $.Values.existingSecret) }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ $job }}
  labels: {{- include "muster.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: {{ $events }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  {{- if eq $job "prepare" }}
  activeDeadlineSeconds: 280 # within Helm's default timeout, after which it must not apply anything
  {{- end }}
  template:
    metadata:
      labels:
        {{- include "muster.labels" $ | nindent 8 }}
        app.kubernetes.io/component: hook
    spec:
      {{- include "muster.podSpec" (list $ (omit $.Values.controller "serviceAccountName")) | nindent 6 }}
      restartPolicy: Never
      terminationGracePeriodSeconds: 1
      automountServiceAccountToken: {{ $createsSecret }}
      {{- if $createsSecret }}
      serviceAccountName: {{ $name }}-install
      {{- end }}
      securityContext: {{- include "muster.unprivilegedPod" 682 | nindent 8 }}
      containers:
        - name: {{ $job }}
          {{- include "muster.image" (list $ dict) | nindent 10 }}
          {{- if eq $job "install" }}
          command: [bash, /etc/muster-chart/install.sh]
          env:
            - {name: CLUSTER, value: {{ quote $.Values.config.name }}}
            - {name: NAME, value: {{ ternary (include "muster.secretName" $) "" $createsSecret | quote }}}
            - {name: LABELS, value: {{ include "muster.selectorLabels" $ | fromYaml | toJson | quote }}}
          {{- else }}
          command: [bash, /etc/muster-chart/configure.sh, {{ $job }}]
          env:
            - {name: PREFIX, value: {{ quote $name }}}
            - {name: CONTROLLERS, value: {{ include "muster.controllers" $ | quote }}}
            - {name: POOLS, value: {{ join " " $pools | quote }}}
          {{- end }}
          securityContext: {{- include "muster.unprivilegedContainer" $ | nindent 12 }}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            - {name: chart, mountPath: /etc/muster-chart}
            {{- include "muster.systemPasswdMounts" $ | nindent 12 }}
            {{- if ne $job "install" }}
            - {name: created, mountPath: /etc/muster-created}
            - {name: secrets, mountPath: /etc/muster-secrets}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {medium: Memory}}
        - name: chart
          configMap: {name: {{ $files }}}
        {{- if ne $job "install" }}
        - name: created
          configMap: {name: {{ $name }}-created, optional: true}
        {{- include "muster.secretVolume" (list $ "login.secret") | nindent 8 }}
        {{- end }}
{{- end }}
---
# This follows the Job that has seen the cluster work. As a hook, it outlasts helm rollback and helm uninstall.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-created
  labels: {{- include "muster.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-weight: "1"
data:
  notice: |
    This cluster exists, so controllers with empty volumes do not create it again.
    To start a new one without its jobs and history, run helm uninstall, and delete the ConfigMap {{ $name }}-created.
