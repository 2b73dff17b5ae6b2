{{- $name := include "muster.fullname" . -}}
# Resolves the names of nodes and login pods. Every pod has it in its DNS search path.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-hosts
  labels: {{- include "muster.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "muster.selectorLabels" . | nindent 4 }}
{{- range include "muster.controllers" . | splitList "," }}
---
# Gives a controller an address that outlasts its pod, so that the quorum never waits for DNS caches.
apiVersion: v1
kind: Service
metadata:
  name: {{ . }}
  labels:
    {{- include "muster.labels" $ | nindent 4 }}
    app.kubernetes.io/component: controller
spec:
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: {{ . }}
  ports:
    - {name: rpc, port: 6817}
    - {name: http, port: 6820}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-web
  labels:
    {{- include "muster.labels" . | nindent 4 }}
    app.kubernetes.io/component: controller
  annotations: {{- toYaml .Values.web.service.annotations | nindent 4 }}
spec:
  type: {{ .Values.web.service.type }}
  selector:
    {{- include "muster.selectorLabels" . | nindent 4 }}
    app.kubernetes.io/component: controller
  ports:
    - {name: https, port: {{ .Values.web.service.port }}, targetPort: http, appProtocol: https}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-login
  labels:
    {{- include "muster.labels" . | nindent 4 }}
    app.kubernetes.io/component: login
  annotations: {{- toYaml .Values.login.service.annotations | nindent 4 }}
spec:
  type: {{ .Values.login.service.type }}
  selector:
    {{- include "muster.selectorLabels" . | nindent 4 }}
    app.kubernetes.io/component: login
  ports:
    - {name: ssh, port: {{ .Values.login.service.port }}, targetPort: ssh}
