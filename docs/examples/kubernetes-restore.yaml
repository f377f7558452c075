# Restores a backup to the volume of the first member of the Helm chart. See docs/guides/kubernetes.md.
# The names are those of the release `synod` in the namespace `synod`.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  # The StatefulSet uses an existing claim with this name.
  name: data-synod-0
  labels:
    app.kubernetes.io/name: synod
    app.kubernetes.io/instance: synod
spec:
  accessModes: [ReadWriteOnce]
  # As `storage` in the chart's values. Add storageClassName if you have set one.
  resources:
    requests: {storage: 50Gi}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: synod-restore
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: synod
          # The image of the chart's release.
          image: REGISTRY/synod:VERSION
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          # Add --at=TIME for an earlier backup. With encrypted objects, add the --files-key-file of `extraArgs`.
          args:
            - backup
            - restore
            - s3://offsite/synod
            - --recovery-key-file=/etc/backup/recovery-key
            - --name=synod-0
            - --data-dir=/data/synod
            - --initial-advertise-peer-urls=https://synod-0.synod-members.synod.svc:2380
          env:
            - name: AWS_ENDPOINT_URL
              valueFrom: {secretKeyRef: {name: synod-backup, key: AWS_ENDPOINT_URL}}
            - name: AWS_ACCESS_KEY_ID
              valueFrom: {secretKeyRef: {name: synod-backup, key: AWS_ACCESS_KEY_ID}}
            - name: AWS_SECRET_ACCESS_KEY
              valueFrom: {secretKeyRef: {name: synod-backup, key: AWS_SECRET_ACCESS_KEY}}
            - name: AWS_REGION
              valueFrom: {secretKeyRef: {name: synod-backup, key: AWS_REGION, optional: true}}
          resources:
            requests: {cpu: "1", memory: 3Gi}
            limits: {memory: 3Gi}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: backup, mountPath: /etc/backup, readOnly: true}
            - {name: store-ca, mountPath: /etc/ssl, readOnly: true}
            - {name: secrets, mountPath: /etc/synod, readOnly: true}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: data-synod-0}
        - name: backup
          secret: {secretName: synod-backup, defaultMode: 0440}
        # If the Secret has ca.pem, that replaces the built-in CAs.
        - name: store-ca
          secret: {secretName: synod-backup, defaultMode: 0440, optional: true, items: [{key: ca.pem, path: cert.pem}]}
        - name: secrets
          secret: {secretName: synod, defaultMode: 0440, optional: true}
