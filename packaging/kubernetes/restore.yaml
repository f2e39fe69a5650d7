# Restores the archive of raft.yaml into a new volume for raft-1. Set the image. The guide "Containers" has the commands.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-raft-1
  labels: { app.kubernetes.io/name: raft }
# The same as volumeClaimTemplates in raft.yaml.
spec:
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: 10Gi } }
---
apiVersion: batch/v1
kind: Job
metadata: { name: raft-restore }
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 3600
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      affinity:
        # Only the archiver's host can mount its volume.
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app.kubernetes.io/name: raft-archive }
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: restore
          image: registry.example/raftd:0.2.0
          # Add --before or --until for an earlier state.
          command: [raftd, restore, --config, /etc/raftd/node.yaml, /archiver/archive]
          env:
            - { name: RAFTD_NODE_ID, value: "1" }
            - { name: RAFTD_TRANSPORT_ADVERTISE, value: "tcp:raft-1.raft:7100" }
          resources:
            requests: { cpu: 500m, memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: archive, mountPath: /archiver, readOnly: true }
            - { name: settings, mountPath: /etc/raftd, readOnly: true }
      volumes:
        - { name: data, persistentVolumeClaim: { claimName: data-raft-1 } }
        - { name: archive, persistentVolumeClaim: { claimName: data-raft-archive-0 } }
        - { name: settings, configMap: { name: raft-settings } }
