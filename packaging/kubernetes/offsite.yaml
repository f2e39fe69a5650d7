# A patch for the StatefulSet raft-archive of raft.yaml: a sidecar that uploads the archive to object storage every minute.
# First create the Secret and the ConfigMap raft-offsite. The guide "Containers" has the commands.
spec:
  template:
    metadata:
      annotations: { kubectl.kubernetes.io/default-container: archiver }
    spec:
      containers:
        - name: offsite
          image: docker.io/rclone/rclone:1.73.3
          # A failed upload terminates the container, so that it shows as a restart. The archiver is not affected.
          command:
            - sh
            - -c
            - |
              trap 'exit 0' TERM
              while true; do
                (sleep "$INTERVAL" && sh /opt/offsite/raftd-offsite /data/archive "$REMOTE") &
                wait $! || exit
              done
          envFrom:
            - secretRef: { name: raft-offsite }
          env:
            # The seconds between two uploads.
            - { name: INTERVAL, value: "60" }
            - { name: RCLONE_CONFIG, value: /dev/null }
          resources:
            requests: { cpu: 100m, memory: 128Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data, readOnly: true }
            - { name: offsite, mountPath: /opt/offsite, readOnly: true }
            - { name: temporary, mountPath: /tmp }
      volumes:
        - { name: offsite, configMap: { name: raft-offsite } }
        - { name: temporary, emptyDir: {} }
