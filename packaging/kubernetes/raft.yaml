# Three to five nodes and their archiver, for Kubernetes 1.28 or later. Set both images, and apply certificates.yaml too.
# When the pods run, form the cluster once: kubectl exec raft-1 -- raftctl bootstrap
# The guide "Containers" has the commands.
apiVersion: v1
kind: ConfigMap
metadata: { name: raft-settings }
data:
  # The StatefulSet adds the settings that differ between the nodes, as environment variables.
  node.yaml: |
    cluster: demo
    node: { data: /data/raft }
    discovery: { addresses: ["tcp:raft:7100"] }
    # After a scale-down, the stopped pods count as failed voters for deadAfter.
    autopilot: { voters: 3..5, deadAfter: 1m }
    transport: { listen: ["tcp:0.0.0.0:7100"] }
    clients: { listen: ["tcp:0.0.0.0:7200"] }
    # etcd's API. Remove it for another state machine, such as sql, together with RAFTD_GATEWAYS_ETCD_ADVERTISE.
    gateways: { etcd: { listen: ["tcp:0.0.0.0:2379"] } }
    metrics: { listen: ["tcp:0.0.0.0:9464"] }
    tls: { certificate: /run/tls/tls.crt, key: /run/tls/tls.key, authorities: /run/tls/ca.crt, members: raft.demo.svc }
    raft:
      # Pods share their hosts, and may be in different zones.
      heartbeat: 100ms
      election: 500ms..1s
      # kubectl rollout undo stays possible until raftctl raise-version.
      holdVersion: true
      # The archiver can be offline for this number of entries without a gap.
      logRetained: 1000000
---
# The name for discovery, and those of the pods. It includes pods that are not ready, because a node gets ready only after it has found the others.
apiVersion: v1
kind: Service
metadata: { name: raft }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: raft }
  ports:
    - { name: members, port: 7100 }
    - { name: metrics, port: 9464 }
---
# The address for clients. It leads to a node that is ready.
apiVersion: v1
kind: Service
metadata: { name: raft-clients }
spec:
  selector: { app.kubernetes.io/name: raft }
  ports:
    - { name: clients, port: 7200 }
    - { name: etcd, port: 2379 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: raft }
spec:
  serviceName: raft
  # The autopilot adapts the membership to this number. Keep at least the lower bound of autopilot.voters.
  replicas: 3
  ordinals: { start: 1 }
  # No pod gets ready alone, so all must start together.
  podManagementPolicy: Parallel
  # A rolling update ignores the disruption budget, and would stop a second voter while one is not ready. So a changed pod is
  # replaced only when you evict it, as the guide "Containers" shows. The null clears what Kubernetes has set for an older file.
  updateStrategy: { type: OnDelete, rollingUpdate: null }
  selector:
    matchLabels: { app.kubernetes.io/name: raft }
  template:
    metadata:
      labels: { app.kubernetes.io/name: raft }
    spec:
      # Enough for the write lock and the transfer (node.transferTimeout each), pending answers (clients.drain) and closing the files.
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      enableServiceLinks: false
      affinity:
        # The loss of one host must not take two members.
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app.kubernetes.io/name: raft }
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: raft }
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: raftd
          image: registry.example/raftd:0.2.0
          env:
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: RAFTD_NODE_ID
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" } }
            - { name: RAFTD_TRANSPORT_ADVERTISE, value: "tcp:$(POD).raft:7100" }
            # Clients in other namespaces must find the leader too.
            - { name: RAFTD_CLIENTS_ADVERTISE, value: "tcp:$(POD).raft.$(NAMESPACE).svc:7200" }
            - { name: RAFTD_GATEWAYS_ETCD_ADVERTISE, value: "tcp:$(POD).raft.$(NAMESPACE).svc:2379" }
            # For raftctl in kubectl exec.
            - { name: RAFTCTL_CERTIFICATE, value: /run/tls/tls.crt }
            - { name: RAFTCTL_KEY, value: /run/tls/tls.key }
            - { name: RAFTCTL_AUTHORITIES, value: /run/tls/ca.crt }
            - { name: RAFTCTL_TLS_MEMBERS, value: raft.demo.svc }
          ports:
            - { name: members, containerPort: 7100 }
            - { name: clients, containerPort: 7200 }
            - { name: etcd, containerPort: 2379 }
            - { name: metrics, containerPort: 9464 }
          # Never /readyz: a restart does not bring a quorum back. /livez passes while a node starts, so no startup probe is needed.
          livenessProbe:
            httpGet: { scheme: HTTPS, port: metrics, path: /livez }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # A node that has lost its volume returns without a vote. Evictions must wait until it votes again.
          # An election is shorter than three failures.
          readinessProbe:
            httpGet: { scheme: HTTPS, port: metrics, path: "/readyz?voter" }
            periodSeconds: 3
            timeoutSeconds: 3
            failureThreshold: 3
          # Set no limit for the processor: a throttled leader misses heartbeats. Plan memory for six times the keys, and 1Gi.
          resources:
            requests: { cpu: 500m, memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: settings, mountPath: /etc/raftd, readOnly: true }
            # No subPath: Kubernetes updates only whole folders. The node loads a renewed certificate and key by itself.
            - { name: tls, mountPath: /run/tls, readOnly: true }
      volumes:
        - { name: settings, configMap: { name: raft-settings } }
        # The mode is 0440.
        - { name: tls, secret: { secretName: raft-members, defaultMode: 288 } }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        # Plan four times the size limit of the store, and a million entries.
        resources: { requests: { storage: 10Gi } }
---
# The continuous backup. No node waits for it.
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: raft-archive }
spec:
  serviceName: raft
  replicas: 1
  selector:
    matchLabels: { app.kubernetes.io/name: raft-archive }
  template:
    metadata:
      labels: { app.kubernetes.io/name: raft-archive }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: archiver
          image: registry.example/raftd:0.2.0
          command: [raftctl, archive, /data/archive, --full-every, 1d, --keep, "7"]
          env:
            # Not raft-clients, because a node that is not ready may still have entries to give.
            - { name: RAFTCTL_ENDPOINTS, value: "tcp:raft-1.raft:7200,tcp:raft-2.raft:7200,tcp:raft-3.raft:7200" }
            - { name: RAFTCTL_CERTIFICATE, value: /run/tls/tls.crt }
            - { name: RAFTCTL_KEY, value: /run/tls/tls.key }
            - { name: RAFTCTL_AUTHORITIES, value: /run/tls/ca.crt }
            - { name: RAFTCTL_TLS_MEMBERS, value: raft.demo.svc }
          resources:
            requests: { cpu: 100m, memory: 128Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tls, mountPath: /run/tls, readOnly: true }
      volumes:
        - { name: tls, secret: { secretName: raft-archive, defaultMode: 288 } }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        # Plan nine times the size of the state, and the writes of eight days. Choose storage that does not fail with that of the nodes.
        resources: { requests: { storage: 50Gi } }
---
# When hosts are drained, a second pod goes only after the first one is ready again.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: raft }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: raft }
---
# Only members reach the port for members. The ports for clients are open to all who have a certificate.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: raft }
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: raft }
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 7100 }]
      from:
        - podSelector:
            matchLabels: { app.kubernetes.io/name: raft }
    - ports: [{ port: 7200 }, { port: 2379 }]
    # A flood of connections to this port can make probes fail, even without a certificate. The kubelet is always let in.
    - ports: [{ port: 9464 }]
      from:
        - namespaceSelector:
            matchLabels: { kubernetes.io/metadata.name: monitoring }
