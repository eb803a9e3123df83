{{- if (.Values.backup.continuous).enabled }}
{{- $backup := .Values.backup.continuous }}
{{- if not $backup.place }}
{{- fail "backup.continuous.place is empty: set it to an S3 URL such as s3://backups/continuous" }}
{{- end }}
{{- $prefix := printf "%s/" (trimSuffix "/" $backup.place) }}
{{- range $name, $url := dict "backup.place" (ternary .Values.backup.place "" .Values.backup.enabled) "tiering.url" (.Values.tiering).url }}
{{- $other := printf "%s/" (trimSuffix "/" (default "" $url)) }}
{{- if or (hasPrefix $prefix $other) (hasPrefix $other $prefix) }}
{{- fail (printf "backup.continuous.place overlaps %s: use a separate prefix for each" $name) }}
{{- end }}
{{- end }}
# Uploads the cluster's changes at a fixed interval. The pod has no local state, and two pods can safely overlap during
# a rollout.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "levada.fullname" . }}-continuous-backup
  namespace: {{ .Release.Namespace }}
  labels: {{- include "levada.labels" . | nindent 4 }}
spec:
  replicas: 1
  selector:
    matchLabels:
      {{- include "levada.backupSelector" . | nindent 6 }}
      app.kubernetes.io/component: continuous
  template:
    metadata:
      labels:
        {{- include "levada.backupSelector" . | nindent 8 }}
        app.kubernetes.io/component: continuous
    spec:
      {{- include "levada.clientPod" . | nindent 6 }}
      containers:
        - name: backup
          image: {{ include "levada.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - backup
            - {{ $backup.place | quote }}
            - --continuous
            {{- if .Values.backup.allowPlaintextSecrets }}
            - --allow-plaintext-secrets
            {{- end }}
            {{- range $flag, $value := dict "interval" $backup.intervalSeconds "keep" $backup.keep "cache-mib" $backup.cacheMib }}
            {{- if not (kindIs "invalid" $value) }}
            - --{{ $flag }}={{ int64 $value }}
            {{- end }}
            {{- end }}
            {{- include "levada.clientArgs" . | nindent 12 }}
          envFrom:
            - secretRef:
                name: {{ include "levada.backupSecret" . }}
          {{- with $backup.resources }}
          resources: {{- toYaml . | nindent 12 }}
          {{- end }}
          securityContext: {{- include "levada.containerSecurity" . | nindent 12 }}
          {{- if include "levada.requiresClientTls" . }}
          volumeMounts: {{- include "levada.caMount" . | nindent 12 }}
      volumes: {{- include "levada.caVolume" . | nindent 8 }}
      {{- end }}
{{- end }}
