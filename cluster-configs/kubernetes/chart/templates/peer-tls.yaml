{{- if and (ne (include "levada.peerTlsMode" .) "disabled") (not ((.Values.tls).peers).secret) }}
{{- $name := include "levada.peerTlsSecret" . }}
{{- $revision := toString (int ((.Values.tls).peers).revision) }}
{{- $live := lookup "v1" "Secret" .Release.Namespace $name }}
{{- $isCurrent := eq $revision (dig "metadata" "annotations" "levada/revision" "0" $live) }}
# The certificate for TLS between nodes. It is generated once for each revision; the CA's key is discarded.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "levada.labels" . | nindent 4 }}
  annotations:
    # Pods still mount it during a rollback or a change to another Secret.
    helm.sh/resource-policy: keep
    levada/revision: {{ quote $revision }}
type: kubernetes.io/tls
data:
  {{- with and $isCurrent $live.data }}
  {{- toYaml . | nindent 2 }}
  {{- else }}
  {{- $days := 3650 }}
  {{- $ca := genCA "levada-peers-ca" $days }}
  {{- $certificate := genSignedCert "levada-peers" nil (list "levada-peers") $days $ca }}
  ca.crt: {{ b64enc $ca.Cert }}
  tls.crt: {{ b64enc $certificate.Cert }}
  tls.key: {{ b64enc $certificate.Key }}
  {{- end }}
{{- end }}
