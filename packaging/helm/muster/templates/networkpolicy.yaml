{{- if .Values.networkPolicy.enabled -}}
# Jobs and sessions open ports without authentication, such as those of torchrun and Ray. The controllers run neither.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "muster.fullname" . }}
  labels: {{- include "muster.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "muster.selectorLabels" . | nindent 6 }}
    matchExpressions:
      - {key: app.kubernetes.io/component, operator: In, values: [login, node]}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "muster.selectorLabels" . | nindent 14 }}
    - ports:
        - port: 22
        - port: 6821 # metrics
{{- end }}
