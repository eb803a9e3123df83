{{- if .Values.backup.enabled }}
{{- $place := default (ternary "/backups" "" (ne .Values.backup.volumeClaim "")) .Values.backup.place }}
{{- if not $place }}
{{- fail "backup.place is empty: set it to an S3 URL such as s3://backups/levada, or set backup.volumeClaim" }}
{{- end }}
# Backs up the whole cluster through one node, into a new directory at the backup destination.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "levada.fullname" . }}-backup
  namespace: {{ .Release.Namespace }}
  labels: {{- include "levada.labels" . | nindent 4 }}
spec:
  schedule: {{ .Values.backup.schedule | quote }}
  concurrencyPolicy: Forbid
  # Skip a backup that cannot start within an hour of its scheduled time.
  startingDeadlineSeconds: 3600
  successfulJobsHistoryLimit: 1
  failedJobsHistoryLimit: 3
  jobTemplate:
    spec:
      backoffLimit: 3
      template:
        metadata:
          labels: {{- include "levada.backupSelector" . | nindent 12 }}
        spec:
          restartPolicy: Never
          {{- include "levada.clientPod" . | nindent 10 }}
          containers:
            - name: backup
              image: {{ include "levada.image" . | quote }}
              imagePullPolicy: {{ .Values.image.pullPolicy }}
              args:
                - backup
                - {{ $place | quote }}
                - --keep={{ .Values.backup.keep }}
                {{- if .Values.backup.allowPlaintextSecrets }}
                - --allow-plaintext-secrets
                {{- end }}
                {{- include "levada.clientArgs" . | nindent 16 }}
              envFrom:
                - secretRef:
                    name: {{ include "levada.backupSecret" . }}
              {{- with .Values.backup.resources }}
              resources: {{- toYaml . | nindent 16 }}
              {{- end }}
              securityContext: {{- include "levada.containerSecurity" . | nindent 16 }}
              {{- if or .Values.backup.volumeClaim (include "levada.requiresClientTls" .) }}
              volumeMounts:
                {{- with include "levada.caMount" . }}{{ nindent 16 . }}{{ end }}
                {{- if .Values.backup.volumeClaim }}
                - name: backups
                  mountPath: /backups
                {{- end }}
          volumes:
            {{- with include "levada.caVolume" . }}{{ nindent 12 . }}{{ end }}
            {{- with .Values.backup.volumeClaim }}
            - name: backups
              persistentVolumeClaim:
                claimName: {{ . }}
            {{- end }}
          {{- end }}
{{- end }}
