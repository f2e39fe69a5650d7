import Glibc

extension TestCertificates {
    /// Replaces the certificate of `name`, such as `member-1`, by one with other contents for the same key.
    /// - Parameters:
    ///   - uri: The subject's alternative name, such as `raft://demo/members/1`.
    ///   - from: The first day on which it is valid, such as `20200131`.
    ///   - until: The day on which it expires.
    ///   - usage: The extended key usage.
    ///   - signer: The certificate whose key signs this one, such as `member-1`. It follows in the same file. Nil for
    ///     the authority, and `name` for a certificate that signs itself.
    ///   - isAuthority: Whether the certificate may sign others.
    ///   - extensions: Further lines for OpenSSL, such as `keyUsage = keyEncipherment`.
    public func issue(
        _ name: String, uri: String, from: String = "20200101", until: String = "20990101",
        usage: String = "serverAuth, clientAuth", signer: String? = nil, isAuthority: Bool = false,
        extensions: String = ""
    ) throws {
        var signing = "-cert authorities.pem -keyfile authority.key"
        var chain = ""
        if let signer {
            signing = "-cert \(signer).pem -keyfile \(signer).key"
            chain = "\(signer).pem"
            if signer == name {
                signing = "-selfsign -keyfile \(name).key"
                chain = ""
            }
        }
        // Only `openssl ca` takes any dates.
        let script = """
            cat >ca.conf <<END && : >index.txt &&
            [ca]
            default_ca = authority
            [authority]
            database = index.txt
            serial = serial
            new_certs_dir = .
            policy = names
            default_md = sha256
            [names]
            commonName = optional
            [req]
            distinguished_name = names
            [extensions]
            subjectAltName = URI:\(uri)
            extendedKeyUsage = \(usage)
            basicConstraints = CA:\(isAuthority)
            \(extensions)
            END
            openssl req -new -config ca.conf -key \(name).key -subj /CN=\(name) -out \(name).csr &&
            openssl ca -batch -notext -config ca.conf \(signing) \
            -rand_serial -startdate \(from)000000Z -enddate \(until)000000Z \
            -extensions extensions -in \(name).csr -out \(name).new &&
            cat \(name).new \(chain) >\(name).chain && mv \(name).chain \(name).pem
            """
        try run(script)
    }

    /// Makes or renews the authority `name`, whose key stays if it has one. Its file has no other certificate.
    /// - Parameter signer: The authority above it; nil for a root.
    public func issueAuthority(
        _ name: String, signer: String? = nil, from: String = "20200101", until: String = "20990101",
        extensions: String = ""
    ) throws {
        if access(path("\(name).key"), F_OK) != 0 { try makeKey(name) }
        try issue(
            name, uri: "urn:authority", from: from, until: until, signer: signer ?? name, isAuthority: true,
            extensions: extensions)
        try run("cp \(name).new \(name).pem")
    }

    /// Replaces the key of `name`.
    /// - Parameter type: The options of `openssl genpkey -algorithm`.
    public func makeKey(_ name: String, type: String = "EC -pkeyopt ec_paramgen_curve:P-256") throws {
        try run("openssl genpkey -algorithm \(type) -out \(name).key")
    }

    /// Returns the fingerprint of the key in the certificate of `name`, with the command that the guide gives.
    public func fingerprint(_ name: String) throws -> String {
        try run("openssl x509 -in \(name).pem -noout -pubkey | openssl pkey -pubin -outform DER | sha256sum >sum")
        let file = open(path("sum"), O_RDONLY | O_CLOEXEC)
        defer { close(file) }
        var digits = [UInt8](repeating: 0, count: 64)
        guard read(file, &digits, 64) == 64 else { throw IssueError(description: "\(name) has no fingerprint") }
        return String(decoding: digits, as: UTF8.self)
    }

    /// Runs shell commands in the folder of the certificates.
    public func run(_ script: String) throws {
        guard system("{ cd '\(path("."))' && \(script)\n} >/dev/null 2>&1") == 0 else {
            throw IssueError(description: script)
        }
    }
}

private struct IssueError: Error, CustomStringConvertible { var description: String }
