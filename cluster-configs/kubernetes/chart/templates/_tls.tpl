{{/* The `tls` table is absent when `--reuse-values` upgrades a release that predates it. */}}

{{- define "levada.peerTlsSecret" -}}
{{- default (printf "%s-peer-tls" (include "levada.fullname" .)) ((.Values.tls).peers).secret -}}
{{- end -}}

{{/*
The mode of TLS between nodes: required, optional or disabled. During a rolling update, a pod in `required` mode can reach only
pods with the same CA, so every other change must pass through `optional`. The pod template records the current state.
*/}}
{{- define "levada.peerTlsMode" -}}
{{- $mode := default "auto" ((.Values.tls).peers).mode -}}
{{- /* A list is an empty map only if Helm has no access to the cluster, as in `helm template`. */ -}}
{{- $sets := lookup "apps/v1" "StatefulSet" .Release.Namespace "" -}}
{{- $live := dict -}}
{{- range $sets.items -}}
  {{- if and (eq .metadata.name (include "levada.fullname" $)) (or .spec.replicas .status.replicas) -}}
    {{- $live = . -}}
  {{- end -}}
{{- end -}}
{{- $annotations := dig "spec" "template" "metadata" "annotations" dict $live -}}
{{- $current := default "disabled" (get $annotations "levada/peer-tls") -}}
{{- $hasSameSecret := eq (get $annotations "levada/peer-tls-secret") (include "levada.peerTlsSecret" .) -}}
{{- $isRolledOut := and $live
  (eq (int $live.status.observedGeneration) (int $live.metadata.generation))
  (eq (int $live.status.updatedReplicas) (int $live.status.replicas)) -}}
{{- $canRequire := or (not $live) (and $hasSameSecret (or (eq $current "required") $isRolledOut)) -}}
{{- if eq $mode "auto" -}}
  {{- $ownSettings := toJson (list .Values.config .Values.extraEnv (and (eq $current "disabled") $live.spec)) -}}
  {{- if and (eq $current "disabled") (regexMatch "peers\\.tls|LEVADA_PEERS_TLS_CERTIFICATE" $ownSettings) -}}
    {{- $mode = "disabled" -}}
  {{- else if and $sets $canRequire -}}
    {{- $mode = "required" -}}
  {{- else -}}
    {{- $mode = "optional" -}}
  {{- end -}}
{{- end -}}
{{- $disconnects := and (eq $mode "required") (not $canRequire) -}}
{{- if eq $current "required" -}}
  {{- /* Without a ready pod, the Secret may be the mistake that this upgrade corrects. */ -}}
  {{- $disconnects = and $live.status.readyReplicas (or (eq $mode "disabled") (not $hasSameSecret)) -}}
{{- end -}}
{{- if $disconnects -}}
  {{- fail "this change of tls.peers would disconnect the updated pods from the others: first upgrade with tls.peers.mode=optional and the current Secret, then change one value at a time and wait for each rollout" -}}
{{- end -}}
{{- $mode -}}
{{- end -}}

{{/* "true" if clients must use HTTPS. */}}
{{- define "levada.requiresClientTls" -}}
{{- with (.Values.tls).clients -}}
{{- if and .required (not .secret) }}{{ fail "tls.clients.required needs a certificate: set tls.clients.secret" }}{{ end -}}
{{- if .required }}true{{ end -}}
{{- end -}}
{{- end -}}

{{- define "levada.httpsPort" -}}
{{- default 4443 ((.Values.tls).clients).port -}}
{{- end -}}

{{/* The URL of the client Service. */}}
{{- define "levada.endpoint" -}}
{{- $host := printf "%s.%s.svc.%s" (include "levada.fullname" .) .Release.Namespace .Values.clusterDomain -}}
{{- if include "levada.requiresClientTls" . -}}
https://{{ $host }}:{{ include "levada.httpsPort" . }}
{{- else -}}
http://{{ $host }}:{{ .Values.service.port }}
{{- end -}}
{{- end -}}

{{/* The ports that clients may use, for the NetworkPolicy. */}}
{{- define "levada.clientPorts" -}}
{{- $names := compact (list (and (not (include "levada.requiresClientTls" .)) "http") (and ((.Values.tls).clients).secret "https")) -}}
- port: {{ join "\n- port: " $names }}
{{- end -}}

{{/* The next three templates connect a backup pod or function host to the Service. It gets the CA, but not the private key. */}}
{{- define "levada.clientArgs" -}}
- --endpoint={{ include "levada.endpoint" . }}
{{- if include "levada.requiresClientTls" . }}
- --ca-bundle=/tls/ca.crt
{{- end }}
{{- end -}}

{{- define "levada.caMount" -}}
{{- if include "levada.requiresClientTls" . -}}
- name: ca
  mountPath: /tls
  readOnly: true
{{- end -}}
{{- end -}}

{{- define "levada.caVolume" -}}
{{- if include "levada.requiresClientTls" . -}}
- name: ca
  secret:
    secretName: {{ .Values.tls.clients.secret | quote }}
    items: [{key: ca.crt, path: ca.crt}]
{{- end -}}
{{- end -}}
