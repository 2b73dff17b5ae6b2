{{- if .Values.metrics.podMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "muster.fullname" . }}
  labels:
    {{- include "muster.labels" . | nindent 4 }}
    {{- with .Values.metrics.podMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels: {{- include "muster.selectorLabels" . | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      relabelings:
        # Muster's alerts and dashboard expect the jobs muster-controller and muster-node.
        - sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_component]
          targetLabel: job
          replacement: muster-$1
        # They tell clusters apart by this label, and name a daemon by its instance, which would be a changing address.
        - targetLabel: cluster
          replacement: {{ quote .Values.config.name }}
        - sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: instance
{{- end }}
