{{- define "muster.fullname" -}}
{{- $name := .Values.fullnameOverride | default .Release.Name }}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,39}[a-z0-9])?$" $name) }}
  {{- fail (printf "%s cannot begin the names of hosts; set fullnameOverride to a letter and at most 40 letters, digits and dashes" $name) }}
{{- end }}
{{- $name }}
{{- end }}

{{- define "muster.secretName" -}}
{{ .Values.existingSecret | default (printf "%s-secrets" (include "muster.fullname" .)) }}
{{- end }}

{{/* The hook events that create the Secret. Helm treats the retry of a failed installation as an upgrade. */}}
{{- define "muster.installEvents" -}}
pre-install{{ if not (lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-created" (include "muster.fullname" .))) }},pre-upgrade{{ end }}
{{- end }}

{{- define "muster.selectorLabels" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "muster.labels" -}}
{{ include "muster.selectorLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version | replace "+" "_" }}
{{- end }}

{{/* The controllers' names, separated by commas. */}}
{{- define "muster.controllers" -}}
{{- $name := include "muster.fullname" . -}}
{{ $name }}-controller-0,{{ $name }}-controller-1,{{ $name }}-controller-2
{{- end }}

{{/* The pools with their defaults, as YAML. */}}
{{- define "muster.pools" -}}
{{- $pools := dict }}
{{- range $name, $own := .Values.pools }}
  {{- if has $name (list "controller" "login" "all") }}
    {{- fail (printf "pools.%s: the name is reserved; choose another" $name) }}
  {{- end }}
  {{- if gt (len (printf "%s-%s" (include "muster.fullname" $) $name)) 52 }}
    {{- fail (printf "pools.%s: with the release's name, it exceeds the 52 characters of a StatefulSet; shorten it" $name) }}
  {{- end }}
  {{- $pool := deepCopy $.Values.poolDefaults }}
  {{- range $key, $value := $own }}
    {{- $_ := set $pool $key $value }}
  {{- end }}
  {{- include "muster.checkClaims" (list $name $pool (hasKey $own "gpus")) }}
  {{- $limits := $pool.resources.limits | default dict }}
  {{- if not (and $limits.cpu $limits.memory) }}
    {{- $_ := set $pool "affinity" (include "muster.aloneOnHost" (list $ $pool.affinity) | fromYaml) }}
  {{- end }}
  {{- $_ := set $pools $name $pool }}
{{- end }}
{{- toYaml $pools }}
{{- end }}

{{/* Fails unless a pool's node would get the devices that it claims. Takes its name, its values, and whether it sets gpus itself. */}}
{{- define "muster.checkClaims" -}}
{{- $name := first . }}
{{- $pool := index . 1 }}
{{- $declared := list }}
{{- range $pool.resourceClaims }}
  {{- $declared = append $declared .name }}
{{- end }}
{{- range $pool.resources.claims }}
  {{- if not (has .name $declared) }}
    {{- fail (printf "pools.%s: resources.claims names %s, which resourceClaims lacks; add it there" $name .name) }}
  {{- end }}
{{- end }}
{{- if and $declared (not $pool.resources.claims) }}
  {{- fail (printf "pools.%s: the node gets no device of resourceClaims; name them in resources.claims" $name) }}
{{- end }}
{{- if and $declared (not (last .)) (eq (include "muster.gpuCount" $pool) "0") }}
  {{- fail (printf "pools.%s: the chart cannot tell how many GPUs resourceClaims provide; set gpus, to 0 if there are none" $name) }}
{{- end }}
{{- end }}

{{/*
The affinity of a node that offers all CPUs or memory of its host. It shares the host with no node of any pool or release,
because Kubernetes applies such a rule in both directions. Takes the root context and the pool's own affinity.
*/}}
{{- define "muster.aloneOnHost" -}}
{{- $affinity := deepCopy (last . | default dict) }}
{{- $apart := $affinity.podAntiAffinity | default dict }}
{{- $nodes := dict "matchLabels" (dict "app.kubernetes.io/name" (first .).Chart.Name "app.kubernetes.io/component" "node") }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $nodes "namespaceSelector" dict }}
{{- $key := "requiredDuringSchedulingIgnoredDuringExecution" }}
{{- $_ := set $apart $key (append (get $apart $key | default list) $term) }}
{{- toYaml (set $affinity "podAntiAffinity" $apart) }}
{{- end }}

{{/* The number of accelerators that each pod of a pool requests. */}}
{{- define "muster.gpuCount" -}}
{{- $count := 0 }}
{{- range $name, $limit := .resources.limits }}
  {{- if regexMatch "^(nvidia.com/(gpu|mig-).*|amd.com/gpu|huawei.com/Ascend.*|hygon.com/dcu|cambricon.com/mlu.*)$" $name }}
    {{- $count = add $count $limit }}
  {{- end }}
{{- end }}
{{- .gpus | default $count }}
{{- end }}

{{/* A container's image. Takes the root context and the keys that override .Values.image. */}}
{{- define "muster.image" -}}
{{- $root := first . }}
{{- $image := merge (deepCopy (last . | default dict)) $root.Values.image -}}
image: {{ printf "%s:%s" $image.repository ($image.tag | default $root.Chart.AppVersion) | quote }}
imagePullPolicy: {{ $image.pullPolicy }}
{{- end }}

{{/* The fields that all pods have. Takes the root context and the pod's values. */}}
{{- define "muster.podSpec" -}}
{{- $root := first . -}}
enableServiceLinks: false {{- /* their variables would begin with MUSTER_ */}}
dnsConfig:
  searches: [{{ include "muster.fullname" $root }}-hosts.{{ $root.Release.Namespace }}.svc.{{ $root.Values.clusterDomain }}]
{{- with $root.Values.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- range $key, $value := pick (last .) "nodeSelector" "tolerations" "affinity" "priorityClassName" "runtimeClassName" "serviceAccountName" "resourceClaims" }}
{{- if $value }}
{{ dict $key $value | toYaml }}
{{- end }}
{{- end }}
{{- end }}

{{/* The security context of a pod with users. Runtimes may open all ports to them, but an NFS server believes any UID that comes from one below 1024. */}}
{{- define "muster.podWithUsers" -}}
sysctls: [{name: net.ipv4.ip_unprivileged_port_start, value: "1024"}]
{{- end }}

{{/* The security context of a pod that runs as a system account of muster.passwd. Takes its ID. */}}
{{- define "muster.unprivilegedPod" -}}
runAsNonRoot: true
runAsUser: {{ . }}
runAsGroup: {{ . }}
fsGroup: {{ . }}
fsGroupChangePolicy: OnRootMismatch
seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- define "muster.unprivilegedContainer" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
{{- end }}

{{/* The volume with some files of the Secret. Takes the root context and their names. */}}
{{- define "muster.secretVolume" -}}
- name: secrets
  secret:
    secretName: {{ include "muster.secretName" (first .) }}
    defaultMode: 0400
    items:
      {{- range rest . }}
      - {key: {{ . }}, path: {{ . }}}
      {{- end }}
{{- end }}

{{/* The volumes of the pods in which users work. */}}
{{- define "muster.hostVolumes" -}}
- name: chart
  configMap: {name: {{ include "muster.fullname" . }}}
{{- /* These let a restarted container continue as the same host. */}}
- {name: etc, emptyDir: {}}
- {name: state, emptyDir: {}}
- {name: shm, emptyDir: {medium: Memory}}
{{- range $name, $volume := .Values.sharedVolumes }}
- name: shared-{{ $name }}
  persistentVolumeClaim:
    claimName: {{ $volume.existingClaim | default (printf "%s-%s" (include "muster.fullname" $) $name) }}
{{- end }}
{{- end }}

{{- define "muster.hostVolumeMounts" -}}
- {name: chart, mountPath: /etc/muster-chart}
- {name: secrets, mountPath: /etc/muster-secrets}
- {name: etc, mountPath: /etc/muster}
- {name: state, mountPath: /var/lib/muster}
- {name: shm, mountPath: /dev/shm}
{{- range $name, $volume := .Values.sharedVolumes }}
- {name: shared-{{ $name }}, mountPath: {{ quote $volume.mountPath }}}
{{- end }}
{{- end }}

{{/* A pod's labels. Takes the root context, the pod's values and the labels that tell it from the chart's other pods. */}}
{{- define "muster.podLabels" -}}
{{- $labels := include "muster.labels" (first .) | fromYaml | merge (last .) }}
{{- range $key, $value := (index . 1).podLabels }}
  {{- if or (hasKey $labels $key) (eq $key "muster/pool") }}
    {{- fail (printf "podLabels: the chart sets %s itself, and selects pods by such labels; remove it" $key) }}
  {{- end }}
  {{- $_ := set $labels $key $value }}
{{- end }}
{{- toYaml $labels }}
{{- end }}

{{/* A pod's annotations. Takes the root context, the pod's values and its port for metrics. */}}
{{- define "muster.podAnnotations" -}}
{{- $annotations := deepCopy (index . 1).podAnnotations }}
{{- if (first .).Values.metrics.annotations }}
  {{- $_ := merge $annotations (dict "prometheus.io/scrape" "true" "prometheus.io/port" (last .)) }}
{{- end }}
{{- toYaml $annotations }}
{{- end }}
