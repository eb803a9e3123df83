# The pods read the StatefulSet's replica count, and restore it while a scale-down is deferred.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "levada.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "levada.labels" . | nindent 4 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "levada.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "levada.labels" . | nindent 4 }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    resourceNames: [{{ include "levada.fullname" . }}]
    verbs: [get, patch]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [{{ include "levada.fullname" . }}-scale-down]
    verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "levada.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "levada.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "levada.fullname" . }}
subjects:
  - kind: ServiceAccount
    name: {{ include "levada.fullname" . }}
    namespace: {{ .Release.Namespace }}
---
# The pods store the target of a deferred scale-down here.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "levada.fullname" . }}-scale-down
  namespace: {{ .Release.Namespace }}
  labels: {{- include "levada.labels" . | nindent 4 }}
