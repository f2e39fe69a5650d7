/// The PEM files with which a process authenticates itself and its peers over TLS.
///
/// The certificate has a URI among its subject alternative names (SANs) that identifies its owner:
///
/// | URI | owner |
/// |---|---|
/// | `raft://CLUSTER/members/3` | node 3 of the cluster with the name `CLUSTER` |
/// | `raft://CLUSTER/clients/read` | clients that may read |
/// | `raft://CLUSTER/clients/write` | clients that may also write |
/// | `raft://CLUSTER/clients/operate` | clients that may also change the cluster |
///
/// Instead of a certificate for each member, all members can share one: see ``members``.
///
/// `scripts/make-certificates.sh` generates a set for evaluation. Files that change are reloaded within a minute.
public struct TLSFiles: Hashable, Sendable {
    /// The path of the certificate. Intermediate CA certificates follow it in the same file.
    public var certificate: String
    /// The path of the certificate's private key, which must not be encrypted.
    public var key: String
    /// The path of the CA certificates that this process trusts. It trusts no others. An intermediate CA may be listed
    /// without its issuer.
    public var authorities: String
    /// The fingerprints of compromised keys. Certificates with such a key, or from an authority with it, are rejected.
    ///
    /// A fingerprint is the SHA-256 hash of the public key, as 64 hexadecimal digits:
    /// `openssl x509 -in FILE -noout -pubkey | openssl pkey -pubin -outform DER | sha256sum`.
    public var revokedKeys: [String]
    /// The DNS name or URI of a certificate that all members share, such as `raft.shop.svc`; nil if each has its own.
    ///
    /// A certificate with exactly this alternative name, and without a `raft://` URI, is a member's, for any id. Its
    /// holder has full control of the cluster, so ``authorities`` must issue this name to members only. Clients set
    /// the same name to recognize the members.
    public var members: String?

    public init(
        certificate: String, key: String, authorities: String, revokedKeys: [String] = [], members: String? = nil
    ) {
        self.certificate = certificate
        self.key = key
        self.authorities = authorities
        self.revokedKeys = revokedKeys
        self.members = members
    }
}
