{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "levada.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "levada.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "levada.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # Only Levada pods may reach the peer port, because a node can join the cluster through it from any expected
    # address.
    - from:
        - podSelector:
            matchLabels: {{- include "levada.selector" . | nindent 14 }}
      ports:
        - port: peers
        - port: http
    {{- with .Values.networkPolicy.clients }}
    - from: {{- toYaml . | nindent 8 }}
      ports: {{- include "levada.clientPorts" $ | nindent 8 }}
    {{- end }}
    {{- if or .Values.backup.enabled (.Values.backup.continuous).enabled }}
    - from:
        - podSelector:
            matchLabels: {{- include "levada.backupSelector" . | nindent 14 }}
      ports: {{- include "levada.clientPorts" $ | nindent 8 }}
    {{- end }}
    {{- if .Values.functionHosts }}
    - from:
        - podSelector:
            matchLabels: {{- include "levada.functionsSelector" . | nindent 14 }}
      ports: {{- include "levada.clientPorts" $ | nindent 8 }}
    {{- end }}
    {{- with .Values.networkPolicy.monitoring }}
    - from: {{- toYaml . | nindent 8 }}
      ports:
        - port: http
    {{- end }}
{{- end }}
