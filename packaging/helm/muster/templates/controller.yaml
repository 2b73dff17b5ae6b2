{{- $name := include "muster.fullname" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}-controller
  labels:
    {{- include "muster.labels" . | nindent 4 }}
    app.kubernetes.io/component: controller
spec:
  replicas: 3
  serviceName: {{ $name }}-hosts
  podManagementPolicy: Parallel # none is ready without a quorum
  minReadySeconds: 5
  selector:
    matchLabels:
      {{- include "muster.selectorLabels" . | nindent 6 }}
      app.kubernetes.io/component: controller
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.controller.storage.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.controller.storage.size }}}
  template:
    metadata:
      labels: {{- include "muster.podLabels" (list . .Values.controller (dict "app.kubernetes.io/component" "controller")) | nindent 8 }}
      annotations:
        kubectl.kubernetes.io/default-container: controller
        {{- /* Without root, a controller cannot change its /etc/passwd. */}}
        {{- $users := dict "checksum/users" (include "muster.systemPasswd" . | sha256sum) }}
        {{- include "muster.podAnnotations" (list . .Values.controller "6820") | fromYaml | merge $users | toYaml | nindent 8 }}
    spec:
      {{- include "muster.podSpec" (list . .Values.controller) | nindent 6 }}
      automountServiceAccountToken: false
      securityContext: {{- include "muster.unprivilegedPod" 681 | nindent 8 }}
      affinity:
        podAntiAffinity:
          {{- $labels := include "muster.selectorLabels" . | fromYaml | merge (dict "app.kubernetes.io/component" "controller") }}
          {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $labels) }}
          {{- if eq .Values.controller.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution: {{- list $term | toYaml | nindent 12 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: {{- toYaml $term | nindent 16 }}
          {{- end }}
      initContainers:
        # Muster refuses a path that all may write to, as they may to the root of many new volumes.
        - name: create-directory
          {{- include "muster.image" (list . dict) | nindent 10 }}
          command: [mkdir, -p, /volume/controller]
          securityContext: {{- include "muster.unprivilegedContainer" . | nindent 12 }}
          resources: {{- toYaml .Values.controller.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /volume}
      containers:
        - name: controller
          {{- include "muster.image" (list . dict) | nindent 10 }}
          command: [bash, /etc/muster-chart/controller.sh]
          args: [--controllers, {{ include "muster.controllers" . | quote }}]
          env:
            - {name: MUSTER_SOCKET, value: /var/lib/muster/controller/agent.sock}
          ports:
            - {name: rpc, containerPort: 6817}
            - {name: http, containerPort: 6820}
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            # A controller that waits for the others, or for a restore, does not listen yet. curl then returns 7.
            exec:
              command: [bash, -c, "curl --noproxy '*' -fsS -m 8 http://127.0.0.1:6820/livez || [ $? = 7 ]"]
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 6
          securityContext: {{- include "muster.unprivilegedContainer" . | nindent 12 }}
          resources: {{- toYaml .Values.controller.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/muster/controller, subPath: controller}
            - {name: tmp, mountPath: /tmp}
            - {name: chart, mountPath: /etc/muster-chart}
            - {name: created, mountPath: /etc/muster-created}
            - {name: secrets, mountPath: /etc/muster-secrets}
            {{- include "muster.systemPasswdMounts" . | nindent 12 }}
            {{- with .Values.controller.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        - name: chart
          configMap: {name: {{ $name }}}
        - name: created
          configMap: {name: {{ $name }}-created, optional: true}
        {{- include "muster.secretVolume" (list . "controller.secret") | nindent 8 }}
        {{- with .Values.controller.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}-controller
  labels:
    {{- include "muster.labels" . | nindent 4 }}
    app.kubernetes.io/component: controller
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "muster.selectorLabels" . | nindent 6 }}
      app.kubernetes.io/component: controller
