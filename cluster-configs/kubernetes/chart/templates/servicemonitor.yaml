{{- if .Values.serviceMonitor.enabled }}
# Each node reports queue metrics only for the partitions that it leads, so scrape all pods, ready or not.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "levada.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "levada.labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels:
      {{- include "levada.selector" . | nindent 6 }}
      app.kubernetes.io/component: peers
  endpoints:
    - port: http
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
      {{- if .Values.serviceMonitor.token }}
      authorization:
        credentials:
          name: {{ include "levada.authSecret" . }}
          key: LEVADA_ADMIN_METRICS_TOKEN
      {{- end }}
{{- end }}
