{{- $name := include "muster.fullname" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}-login
  labels:
    {{- include "muster.labels" . | nindent 4 }}
    app.kubernetes.io/component: login
spec:
  replicas: {{ int .Values.login.replicas }}
  serviceName: {{ $name }}-hosts
  podManagementPolicy: Parallel
  updateStrategy:
    type: OnDelete # a restart ends sessions, and the jobs of their srun and salloc
  selector:
    matchLabels:
      {{- include "muster.selectorLabels" . | nindent 6 }}
      app.kubernetes.io/component: login
  template:
    metadata:
      labels: {{- include "muster.podLabels" (list . .Values.login (dict "app.kubernetes.io/component" "login")) | nindent 8 }}
      annotations: {{- toYaml .Values.login.podAnnotations | nindent 8 }}
    spec:
      {{- include "muster.podSpec" (list . .Values.login) | nindent 6 }}
      securityContext: {{- include "muster.podWithUsers" . | nindent 8 }}
      automountServiceAccountToken: false
      containers:
        - name: login
          {{- include "muster.image" (list . .Values.login.image) | nindent 10 }}
          workingDir: / # users can write to that of the image, and an empty entry in LD_LIBRARY_PATH would lead root there
          command: [bash, /etc/muster-chart/host.sh, login]
          args: [--controllers, {{ include "muster.controllers" . | quote }}]
          env:
            # CUDA images ask NVIDIA's runtime for all GPUs of the host.
            - {name: NVIDIA_VISIBLE_DEVICES, value: void}
          ports:
            - {name: ssh, containerPort: 22}
          readinessProbe:
            exec:
              command: [test, -S, /run/muster/agent.sock]
            periodSeconds: 3
            timeoutSeconds: 3
          securityContext:
            allowPrivilegeEscalation: false
            seccompProfile: {type: RuntimeDefault}
            capabilities:
              drop: [ALL]
              add: [AUDIT_WRITE, CHOWN, DAC_OVERRIDE, FOWNER, KILL, NET_BIND_SERVICE, SETGID, SETUID, SYS_CHROOT] # for sshd
          resources: {{- toYaml .Values.login.resources | nindent 12 }}
          volumeMounts:
            {{- include "muster.hostVolumeMounts" . | nindent 12 }}
            {{- with .Values.login.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        {{- include "muster.hostVolumes" . | nindent 8 }}
        {{- include "muster.secretVolume" (list . "login.secret" "ssh_host_ed25519_key") | nindent 8 }}
        {{- with .Values.login.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
