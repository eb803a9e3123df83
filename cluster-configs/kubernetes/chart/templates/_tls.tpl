{{/* The `tls` table is absent when `--reuse-values` upgrades a release that predates it. */}}

{{- define "levada.peerTlsSecret" -}}
{{- default (printf "%s-peer-tls" (include "levada.fullname" .)) ((.Values.tls).peers).secret -}}
{{- end -}}

{{/*
How the chart supplies a certificate for TLS between nodes: required, optional or disabled. Nodes can also use the shared secret in
the Secret "levada.peers", and do not start without either. During a rolling update, old and new pods need a credential in common,
unless the old ones use plaintext. The pod template records the current state.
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
{{- $hasSharedSecret := lookup "v1" "Secret" .Release.Namespace (include "levada.peers" .) -}}
{{- if eq $mode "auto" -}}
  {{- $ownSettings := toJson (list .Values.config .Values.extraEnv (and (eq $current "disabled") $live.spec)) -}}
  {{- $hasOwnCertificate := regexMatch "peers\\.tls|LEVADA_PEERS_TLS_CERTIFICATE" $ownSettings -}}
  {{- /* Without access to the cluster, every run would generate another certificate. */ -}}
  {{- $usesSharedSecret := and (not ((.Values.tls).peers).secret) (or $hasSharedSecret (not $sets)) -}}
  {{- if and (eq $current "disabled") (or $hasOwnCertificate $usesSharedSecret) -}}
    {{- $mode = "disabled" -}}
  {{- else if and $sets (or (not $live) (eq $current "required")) -}}
    {{- $mode = "required" -}}
  {{- else -}}
    {{- $mode = "optional" -}}
  {{- end -}}
{{- end -}}
{{- if and $live (eq $mode "required") (ne $current "required") (or (eq $current "disabled") (not $isRolledOut)) -}}
  {{- fail "tls.peers.mode=required would disconnect the updated pods from those without a certificate: use auto or optional, with which the nodes require TLS as soon as all of them have it" -}}
{{- end -}}
{{- /* Without a ready pod, the Secret may be the mistake that this upgrade corrects. */ -}}
{{- if and (ne $current "disabled") $live.status.readyReplicas (or (eq $mode "disabled") (not $hasSameSecret)) (not $hasSharedSecret) -}}
  {{- fail (printf "this change of tls.peers would disconnect the updated pods from the others: first create the Secret %s with a random LEVADA_PEERS_SECRET, restart the pods, and wait for the rollout" (include "levada.peers" .)) -}}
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
