{{- define "levada.fullname" -}}
{{- default .Release.Name .Values.fullnameOverride | trunc 40 | trimSuffix "-" -}}
{{- end -}}

{{- define "levada.peers" -}}
{{ include "levada.fullname" . }}-peers
{{- end -}}

{{- define "levada.selector" -}}
app.kubernetes.io/name: levada
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "levada.labels" -}}
{{ include "levada.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{- define "levada.image" -}}
{{ .Values.image.repository }}:{{ default .Chart.AppVersion .Values.image.tag }}
{{- end -}}

{{/* Peer addresses of the pods that create the cluster. */}}
{{- define "levada.founders" -}}
{{- $name := include "levada.fullname" . -}}
{{- $peers := include "levada.peers" . -}}
{{- $members := list -}}
{{- range $ordinal := until (int .Values.founders) -}}
{{- $members = append $members (printf "%s-%d.%s.%s.svc.%s:7100" $name $ordinal $peers $.Release.Namespace $.Values.clusterDomain) -}}
{{- end -}}
{{- join "," $members -}}
{{- end -}}

{{/* Environment variables shared by both containers. */}}
{{- define "levada.podEnv" -}}
- name: POD_NAME
  valueFrom:
    fieldRef:
      fieldPath: metadata.name
- name: POD_NAMESPACE
  valueFrom:
    fieldRef:
      fieldPath: metadata.namespace
- name: LEVADA_KUBERNETES_SERVICE
  value: {{ include "levada.peers" . }}
- name: LEVADA_KUBERNETES_DOMAIN
  value: {{ .Values.clusterDomain }}
{{- end -}}

{{/* Name of the Secret with the root access key and the auth mode. */}}
{{- define "levada.authSecret" -}}
{{- default (printf "%s-auth" (include "levada.fullname" .)) .Values.auth.secret -}}
{{- end -}}

{{/* Name of the Secret with the backup token and the object store credentials. */}}
{{- define "levada.backupSecret" -}}
{{- default (printf "%s-backup" (include "levada.fullname" .)) .Values.backup.secret -}}
{{- end -}}

{{/* Backup pods have their own labels, so that no Service routes to them. */}}
{{- define "levada.backupSelector" -}}
app.kubernetes.io/name: levada-backup
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "levada.functionsSelector" -}}
app.kubernetes.io/name: levada-functions
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "levada.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities:
  drop: [ALL]
{{- end -}}

{{/* Renders a dict as environment variables. Omits unset values, so that they do not override `config`; 0 is a value. */}}
{{- define "levada.optionalEnv" -}}
{{- range $name, $value := . }}
{{- if not (or (kindIs "invalid" $value) (eq (toString $value) "")) }}
- name: {{ $name }}
  {{- /* Helm reads numbers as floats, and would print large ones in exponent notation. */}}
  value: {{ kindIs "string" $value | ternary $value (int64 $value) | quote }}
{{- end }}
{{- end }}
{{- end -}}

{{/* Repair and tiering settings. Both tables are absent when `--reuse-values` upgrades a release that predates them. */}}
{{- define "levada.storageEnv" -}}
{{- with .Values.repair }}
{{- include "levada.optionalEnv" (dict
  "LEVADA_PEERS_REPAIR_AFTER_SECS" .afterSeconds
  "LEVADA_PEERS_REPAIR_MIB_PER_SEC" .mibPerSecond) }}
{{- end }}
{{- with .Values.tiering }}
{{- $settings := include "levada.optionalEnv" (dict
  "LEVADA_TIERING_URL" .url
  "LEVADA_TIERING_ENDPOINT" .endpoint
  "LEVADA_TIERING_REGION" .region
  "LEVADA_TIERING_LOCAL_SECS" .localSeconds
  "LEVADA_TIERING_LOCAL_BYTES" .localSize
  "LEVADA_TIERING_CACHE_BYTES" .cacheSize) }}
{{- if or $settings .secret }}
{{- if not (and .url .endpoint) }}
{{- fail "tiered storage requires both tiering.url and tiering.endpoint" }}
{{- end }}
{{- $settings }}
{{- $secret := default (printf "%s-tiering" (include "levada.fullname" $)) .secret }}
{{- range list "LEVADA_TIERING_ACCESS_KEY" "LEVADA_TIERING_SECRET_KEY" }}
- name: {{ . }}
  valueFrom:
    secretKeyRef:
      name: {{ $secret | quote }}
      key: {{ . }}
{{- end }}
{{- end }}
{{- end }}
{{- end -}}

{{/* Pod settings shared by backups and function hosts. */}}
{{- define "levada.clientPod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}
