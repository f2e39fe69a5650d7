# The certificates of raft.yaml, for cert-manager. The host names assume the namespace demo.
# Whoever can create a Certificate or read a Secret in this namespace has full control of the cluster.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: { name: raft-self-signed }
spec: { selfSigned: {} }
---
# A certificate authority for this cluster alone.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: { name: raft-authority }
spec:
  secretName: raft-authority
  issuerRef: { name: raft-self-signed }
  isCA: true
  commonName: raft-authority
  duration: 175200h
  # With a new key, nodes that have loaded the new authority would reject the others.
  privateKey: { algorithm: ECDSA, rotationPolicy: Never }
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: { name: raft }
spec:
  ca: { secretName: raft-authority }
---
# One certificate for all members. The first name is tls.members; clients of etcd check the others.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: { name: raft-members }
spec:
  secretName: raft-members
  issuerRef: { name: raft }
  dnsNames: [raft.demo.svc, "*.raft.demo.svc", raft-clients, raft-clients.demo.svc]
  usages: [digital signature, server auth, client auth]
  privateKey: { algorithm: ECDSA, rotationPolicy: Always }
---
# The archiver's certificate. Copy this for your clients, with the role read or write.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: { name: raft-archive }
spec:
  secretName: raft-archive
  issuerRef: { name: raft }
  uris: ["raft://demo/clients/operate"]
  usages: [digital signature, client auth]
  privateKey: { algorithm: ECDSA, rotationPolicy: Always }
