{{- /* Without access to the cluster, as under Argo CD, every run counts as an install and `lookup` returns nothing. */}}
{{- if and .Release.IsInstall (gt (int .Values.founders) (int .Values.replicas)) (lookup "apps/v1" "StatefulSet" .Release.Namespace "") }}
{{- fail "founders must not exceed replicas: creating the cluster requires all founder pods to be running" }}
{{- end }}
{{- $peerTls := include "levada.peerTlsMode" . }}
{{- /* The Secrets with certificates, by directory under /tls. */}}
{{- $certificates := dict }}
{{- if ne $peerTls "disabled" }}{{ $_ := set $certificates "peers" (include "levada.peerTlsSecret" .) }}{{ end }}
{{- with ((.Values.tls).clients).secret }}{{ $_ := set $certificates "clients" . }}{{ end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "levada.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "levada.labels" . | nindent 4 }}
spec:
  serviceName: {{ include "levada.peers" . }}
  replicas: {{ .Values.replicas }}
  # Pods must start in parallel: creating the cluster requires all founders, and recovering from a full outage requires
  # a majority, before any pod is ready. Updates still restart one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  minReadySeconds: {{ .Values.minReadySeconds }}
  revisionHistoryLimit: 10
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: {{ .Values.storage.whenDeleted }}
    whenScaled: {{ .Values.storage.whenScaled }}
  selector:
    matchLabels: {{- include "levada.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "levada.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- if or .Values.podAnnotations .Values.config $certificates.peers }}
      annotations:
        {{- with $certificates.peers }}
        levada/peer-tls: {{ $peerTls }}
        levada/peer-tls-secret: {{ quote . }}
        {{- end }}
        {{- with .Values.config }}
        checksum/config: {{ sha256sum . }}
        {{- end }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "levada.fullname" . }}
      # Kubernetes would otherwise set variables such as LEVADA_PORT, which look like settings.
      enableServiceLinks: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      terminationGracePeriodSeconds: {{ add (int .Values.leaveSeconds) (int .Values.lingerSeconds) 35 }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      {{- if ne .Values.antiAffinity "none" }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "levada.selector" . | nindent 18 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "levada.selector" . | nindent 20 }}
          {{- end }}
      {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          {{- if eq (toString .Values.zoneSpread) "required" }}
          whenUnsatisfiable: DoNotSchedule
          # Otherwise, zones that have no node yet would not count.
          minDomains: 3
          {{- else }}
          whenUnsatisfiable: ScheduleAnyway
          {{- end }}
          labelSelector:
            matchLabels: {{- include "levada.selector" . | nindent 14 }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: levada
          image: {{ include "levada.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [serve{{ if .Values.config }}, --config, /etc/levada/levada.toml{{ end }}]
          # The root access key and other secrets, such as LEVADA_ENCRYPTION_KEY. Without this Secret, a node generates
          # the root access key.
          envFrom:
            - secretRef:
                name: {{ include "levada.authSecret" . }}
                optional: true
          env:
            {{- include "levada.podEnv" . | nindent 12 }}
            # Use a subdirectory of the volume, so that a damaged data directory can be moved aside on the same volume.
            - name: LEVADA_DATA_DIR
              value: /data/node
            - name: LEVADA_HTTP_LISTEN
              value: 0.0.0.0:4566
            - name: LEVADA_PEERS_LISTEN
              value: 0.0.0.0:7100
            - name: LEVADA_PEERS_ADDRESS
              value: $(POD_NAME).{{ include "levada.peers" . }}.$(POD_NAMESPACE).svc.{{ .Values.clusterDomain }}:7100
            - name: LEVADA_PEERS_MEMBERS
              value: {{ include "levada.founders" . }}
            # Lets a pod that was removed by a scale-down rejoin the cluster after a scale-up.
            - name: LEVADA_PEERS_REJOIN
              value: "true"
            - name: LEVADA_PARTITIONS
              value: {{ .Values.partitions | quote }}
            # The token that authenticates the backup job. Without this Secret, no backup token is accepted.
            - name: LEVADA_ADMIN_BACKUP_TOKEN
              valueFrom:
                secretKeyRef:
                  name: {{ include "levada.backupSecret" . }}
                  key: LEVADA_ADMIN_BACKUP_TOKEN
                  optional: true
            # The secret with which the nodes authenticate each other. A node needs this Secret or a certificate.
            - name: LEVADA_PEERS_SECRET
              valueFrom:
                secretKeyRef:
                  name: {{ include "levada.peers" . }}
                  key: LEVADA_PEERS_SECRET
                  optional: true
            {{- if $certificates.peers }}
            - name: LEVADA_PEERS_TLS_CERTIFICATE
              value: /tls/peers/tls.crt
            - name: LEVADA_PEERS_TLS_KEY
              value: /tls/peers/tls.key
            - name: LEVADA_PEERS_TLS_CA
              value: /tls/peers/ca.crt
            - name: LEVADA_PEERS_TLS_ALLOW_PLAIN
              value: {{ eq $peerTls "optional" | quote }}
            {{- end }}
            {{- if $certificates.clients }}
            - name: LEVADA_HTTP_TLS_LISTEN
              value: 0.0.0.0:4443
            - name: LEVADA_HTTP_TLS_CERTIFICATE
              value: /tls/clients/tls.crt
            - name: LEVADA_HTTP_TLS_KEY
              value: /tls/clients/tls.key
            {{- end }}
            {{- if (.Values.upgrade).hold }}
            - name: LEVADA_UPGRADE_HOLD
              value: "true"
            {{- end }}
            {{- with .Values.publicUrl }}
            - name: LEVADA_PUBLIC_URL
              value: {{ . | quote }}
            {{- end }}
            {{- with .Values.zoneLabel }}
            - name: LEVADA_PEERS_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['{{ . }}']
            {{- end }}
            {{- with include "levada.storageEnv" . }}{{ trim . | nindent 12 }}{{ end }}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - name: http
              containerPort: 4566
            - name: peers
              containerPort: 7100
            {{- if $certificates.clients }}
            - name: https
              containerPort: 4443
            {{- end }}
          # The port opens before the data is loaded, so a node that does not respond for a minute is hung.
          livenessProbe:
            httpGet:
              path: /health/live
              port: http
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: 35
          # A new pod is ready once another may safely stop, which paces rollouts. It then stays ready while it can serve
          # requests, so that unavailable partitions do not empty the Service.
          readinessProbe:
            httpGet:
              path: /health/ready?then=serving
              port: http
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          lifecycle:
            preStop:
              exec:
                command:
                  - /levada
                  - kubernetes
                  - pre-stop
                  - --linger-secs={{ .Values.lingerSeconds }}
                  - --leave-secs={{ int .Values.leaveSeconds }}
          {{- with .Values.resources }}
          resources: {{- toYaml . | nindent 12 }}
          {{- end }}
          securityContext: {{- include "levada.containerSecurity" . | nindent 12 }}
          volumeMounts:
            - name: data
              mountPath: /data
            {{- if .Values.config }}
            - name: config
              mountPath: /etc/levada
              readOnly: true
            {{- end }}
            {{- range $name, $_ := $certificates }}
            - name: tls-{{ $name }}
              mountPath: /tls/{{ $name }}
              readOnly: true
            {{- end }}
        - name: members
          image: {{ include "levada.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [kubernetes, members]
          terminationMessagePolicy: FallbackToLogsOnError
          env:
            {{- include "levada.podEnv" . | nindent 12 }}
            # The sidecar reads the node's admin token from the data directory.
            - name: LEVADA_DATA_DIR
              value: /data/node
          {{- with .Values.membersResources }}
          resources: {{- toYaml . | nindent 12 }}
          {{- end }}
          securityContext: {{- include "levada.containerSecurity" . | nindent 12 }}
          volumeMounts:
            - name: data
              mountPath: /data
              readOnly: true
      {{- if or .Values.config $certificates }}
      volumes:
        {{- if .Values.config }}
        - name: config
          configMap:
            name: {{ include "levada.fullname" . }}
        {{- end }}
        {{- range $name, $secret := $certificates }}
        - name: tls-{{ $name }}
          secret:
            secretName: {{ quote $secret }}
            defaultMode: 0440
        {{- end }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
