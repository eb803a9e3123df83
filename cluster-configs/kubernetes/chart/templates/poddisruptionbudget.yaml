{{- if .Values.podDisruptionBudget.enabled }}
# Allows one eviction at a time. A five-node cluster can then still tolerate one unplanned failure.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "levada.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "levada.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "levada.selector" . | nindent 6 }}
{{- end }}
