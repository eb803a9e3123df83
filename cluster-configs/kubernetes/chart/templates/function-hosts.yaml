{{- range $name, $host := .Values.functionHosts }}
---
# Runs the uploaded functions of one account. The pod has no access to the nodes' volumes, Secrets or service account.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "levada.fullname" $ }}-functions-{{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "levada.labels" $ | nindent 4 }}
spec:
  replicas: {{ dig "replicas" 1 $host }}
  selector:
    matchLabels:
      {{- include "levada.functionsSelector" $ | nindent 6 }}
      app.kubernetes.io/component: {{ quote $name }}
  template:
    metadata:
      labels:
        {{- include "levada.functionsSelector" $ | nindent 8 }}
        app.kubernetes.io/component: {{ quote $name }}
    spec:
      {{- include "levada.clientPod" $ | nindent 6 }}
      # A stopping host finishes its invocations, which can take 900 seconds.
      terminationGracePeriodSeconds: 930
      # The pod's init process reaps the orphaned children of functions.
      shareProcessNamespace: true
      containers:
        - name: host
          image: {{ quote $host.image }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          command: [/levada, functions, host]
          args:
            {{- include "levada.clientArgs" $ | nindent 12 }}
            {{- with $host.extraArgs }}{{ toYaml . | nindent 12 }}{{ end }}
          envFrom:
            - secretRef:
                name: {{ quote $host.secret }}
          env:
            - name: HOME
              value: /tmp
          {{- $resources := dict "requests" (dict "cpu" "100m" "memory" "256Mi") "limits" (dict "memory" "2Gi") }}
          resources: {{- toYaml (default $resources $host.resources) | nindent 12 }}
          securityContext: {{- include "levada.containerSecurity" $ | nindent 12 }}
          volumeMounts:
            - name: tmp
              mountPath: /tmp
            {{- with include "levada.caMount" $ }}{{ nindent 12 . }}{{ end }}
      volumes:
        - name: tmp
          emptyDir: {}
        {{- with include "levada.caVolume" $ }}{{ nindent 8 . }}{{ end }}
{{- end }}
