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
          {{- include "levada.backupPod" . | nindent 10 }}
          containers:
            - name: backup
              image: {{ include "levada.image" . | quote }}
              imagePullPolicy: {{ .Values.image.pullPolicy }}
              args:
                - backup
                - {{ $place | quote }}
                - --keep={{ .Values.backup.keep }}
                - --endpoint=http://{{ include "levada.fullname" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:{{ .Values.service.port }}
              envFrom:
                - secretRef:
                    name: {{ include "levada.backupSecret" . }}
              {{- with .Values.backup.resources }}
              resources: {{- toYaml . | nindent 16 }}
              {{- end }}
              securityContext: {{- include "levada.containerSecurity" . | nindent 16 }}
              {{- if .Values.backup.volumeClaim }}
              volumeMounts:
                - name: backups
                  mountPath: /backups
              {{- end }}
          {{- if .Values.backup.volumeClaim }}
          volumes:
            - name: backups
              persistentVolumeClaim:
                claimName: {{ .Values.backup.volumeClaim }}
          {{- end }}
{{- end }}
