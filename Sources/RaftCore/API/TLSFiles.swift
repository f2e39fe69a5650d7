/// The files with which a process proves its identity over TLS, and checks that of others. All are in PEM format.
///
/// The certificate has a URI among its subject's alternative names. It says who owns the certificate:
///
/// | URI | owner |
/// |---|---|
/// | `raft://CLUSTER/members/3` | node 3 of the cluster with the name `CLUSTER` |
/// | `raft://CLUSTER/clients/read` | clients that may read |
/// | `raft://CLUSTER/clients/write` | clients that may also write |
/// | `raft://CLUSTER/clients/operate` | clients that may also change the cluster |
///
/// `scripts/make-certificates.sh` makes a set for a try-out. Files that change are loaded within a minute.
public struct TLSFiles: Hashable, Sendable {
    /// The path of the certificate. Intermediate authorities follow it in the same file.
    public var certificate: String
    /// The path of the certificate's private key, without a password.
    public var key: String
    /// The path of the certificates of all authorities that this process trusts. It trusts no others. An
    /// intermediate authority may be there without its issuer.
    public var authorities: String
    /// The fingerprints of stolen keys. Certificates with such a key, or from an authority with it, are refused.
    ///
    /// A fingerprint is the SHA-256 hash of the public key, as 64 hexadecimal digits:
    /// `openssl x509 -in FILE -noout -pubkey | openssl pkey -pubin -outform DER | sha256sum`.
    public var revokedKeys: [String]

    public init(certificate: String, key: String, authorities: String, revokedKeys: [String] = []) {
        self.certificate = certificate
        self.key = key
        self.authorities = authorities
        self.revokedKeys = revokedKeys
    }
}
