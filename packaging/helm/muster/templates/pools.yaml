{{- $prefix := include "muster.fullname" . }}
{{- range $name, $pool := include "muster.pools" . | fromYaml }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $prefix }}-{{ $name }}
  labels:
    {{- include "muster.labels" $ | nindent 4 }}
    app.kubernetes.io/component: node
    muster/pool: {{ quote $name }}
spec:
  replicas: {{ int $pool.replicas }}
  serviceName: {{ $prefix }}-hosts
  podManagementPolicy: Parallel
  updateStrategy:
    type: OnDelete # a restart ends the node's jobs
  selector:
    matchLabels:
      {{- include "muster.selectorLabels" $ | nindent 6 }}
      app.kubernetes.io/component: node
      muster/pool: {{ quote $name }}
  template:
    metadata:
      labels: {{- include "muster.podLabels" (list $ $pool (dict "app.kubernetes.io/component" "node" "muster/pool" $name)) | nindent 8 }}
      annotations: {{- include "muster.podAnnotations" (list $ $pool "6821") | nindent 8 }}
    spec:
      {{- include "muster.podSpec" (list $ $pool) | nindent 6 }}
      securityContext: {{- include "muster.podWithUsers" . | nindent 8 }}
      automountServiceAccountToken: false
      # After the jobs' time, the node has to end them and tell the controllers.
      terminationGracePeriodSeconds: {{ add $pool.graceSeconds 30 }}
      containers:
        - name: node
          {{- include "muster.image" (list $ $pool.image) | nindent 10 }}
          workingDir: / # users can write to that of the image, and an empty entry in LD_LIBRARY_PATH would lead root there
          command: [bash, /etc/muster-chart/host.sh, compute]
          args: [--controllers, {{ include "muster.controllers" $ | quote }}, --grace, {{ int $pool.graceSeconds }}s]
          env:
            # A privileged pod could not tell its own GPUs from the host's otherwise.
            - {name: MUSTER_GPU_COUNT, value: {{ include "muster.gpuCount" $pool | quote }}}
            {{- with $pool.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: steps, containerPort: 6818}
            - {name: http, containerPort: 6821}
          # There is no liveness probe, because a restart would end jobs that survive a stalled daemon.
          readinessProbe:
            tcpSocket: {port: steps}
            periodSeconds: 5
          securityContext: {{- toYaml $pool.securityContext | nindent 12 }}
          resources: {{- toYaml $pool.resources | nindent 12 }}
          volumeMounts:
            {{- include "muster.hostVolumeMounts" $ | nindent 12 }}
            {{- with $pool.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        {{- include "muster.hostVolumes" $ | nindent 8 }}
        {{- include "muster.secretVolume" (list $ "compute.secret") | nindent 8 }}
        {{- with $pool.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
