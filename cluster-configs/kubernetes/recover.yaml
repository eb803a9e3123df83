# Creates the volume of pod levada-0 from a survivor's volume. See docs/operations/lost-majority.md.
# Set the image, and the size and storage class of data-levada-0, to those of your StatefulSet.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: levada-survivor
  namespace: levada
spec:
  # Binds to the volume whose claimRef names this claim; never provisions a new one.
  storageClassName: ""
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 1Gi
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-levada-0
  namespace: levada
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 20Gi
---
apiVersion: batch/v1
kind: Job
metadata:
  name: levada-recover
  namespace: levada
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: recover
          image: "registry.example.com/levada:0.4.0"
          args:
            - recover
            - /survivor/node
            - --data
            - /data/node
            - --peers-address
            - levada-0.levada-peers.levada.svc.cluster.local:7100
          # Provides LEVADA_ENCRYPTION_KEY if the volumes are encrypted.
          envFrom:
            - secretRef:
                name: levada-auth
                optional: true
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: survivor
              mountPath: /survivor
              readOnly: true
            - name: data
              mountPath: /data
      volumes:
        - name: survivor
          persistentVolumeClaim:
            claimName: levada-survivor
            readOnly: true
        - name: data
          persistentVolumeClaim:
            claimName: data-levada-0
