# Client Service: routes to ready pods. Any node can serve any request.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "levada.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "levada.labels" . | nindent 4 }}
    app.kubernetes.io/component: clients
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "levada.selector" . | nindent 4 }}
  ports:
    {{- if not (include "levada.requiresClientTls" .) }}
    - name: http
      port: {{ .Values.service.port }}
      targetPort: http
    {{- end }}
    {{- if ((.Values.tls).clients).secret }}
    - name: https
      port: {{ include "levada.httpsPort" . }}
      targetPort: https
    {{- end }}
---
# Headless Service: gives each pod a DNS name, so that the nodes can find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "levada.peers" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "levada.labels" . | nindent 4 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "levada.selector" . | nindent 4 }}
  ports:
    - name: peers
      port: 7100
      targetPort: peers
    - name: http
      port: 4566
      targetPort: http
