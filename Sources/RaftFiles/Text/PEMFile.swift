/// The blocks of a file in PEM format (RFC 7468), for a TLS library to parse one by one.
///
/// BoringSSL silently skips a block whose first line it does not recognize, such as an indented one. In a bundle of
/// certificate authorities, that would only show when a peer is rejected. So here a file loads whole, or not at all.
public struct PEMFile: Equatable, Sendable {
    private struct Block: Equatable {
        /// The label of its boundaries, such as `CERTIFICATE`.
        let label: Substring
        let firstLine: Int
        /// Its lines with the boundaries, without indentation.
        var lines: [Substring]

        var isCertificate: Bool { ["CERTIFICATE", "TRUSTED CERTIFICATE", "X509 CERTIFICATE"].contains(label) }
        var isPrivateKey: Bool { label.hasSuffix("PRIVATE KEY") }
        var bytes: [UInt8] { Array((lines.joined(separator: "\n") + "\n").utf8) }
    }

    /// The size above which a file is not one of certificates. The bundles of systems have about a quarter of it.
    private static let maximumBytes = 1 << 20

    private let file: TextFile
    private var blocks: [Block] = []

    /// Reads a file, and splits it into its blocks. Text between them is ignored, as from `openssl x509 -text`.
    ///
    /// The parameters are those of ``TextFile/init(path:maximumBytes:allowsPipe:)``. An empty file counts as
    /// unavailable, because a secret store may be about to fill it.
    public init(path: String, allowsPipe: Bool = true) throws(TextFileError) {
        do {
            file = try TextFile(path: path, maximumBytes: Self.maximumBytes, allowsPipe: allowsPipe)
        } catch {
            // DER begins with the tag of a sequence.
            guard error.bytes.first == 0x30 else { throw error }
            throw TextFileError(
                .notText, file: path, "it is binary, like DER or PKCS #12: convert it to PEM format with openssl")
        }
        guard !file.text.isEmpty else { throw TextFileError(.unavailable, file: path, "it is empty") }
        try split()
    }

    private mutating func split() throws(TextFileError) {
        var open: Block?
        for line in file.lines {
            let begin = Self.label(of: line.text, after: "-----BEGIN ")
            let end = Self.label(of: line.text, after: "-----END ")
            if begin == nil, end == nil, Self.mentionsBoundary(line.text), !line.text.hasPrefix("#") {
                throw malformed(
                    "line \(line.number) has a broken PEM boundary: give each -----BEGIN LABEL----- and "
                        + "-----END LABEL----- a line of its own")
            }
            if let begin {
                if let open { throw unterminated(open) }
                open = Block(label: begin, firstLine: line.number, lines: [])
            }
            open?.lines.append(line.text)
            guard let end else { continue }
            guard let block = open.take() else {
                throw malformed("line \(line.number) ends a PEM block that has no BEGIN line: copy the block again")
            }
            guard block.label == end else { throw unterminated(block) }
            blocks.append(block)
        }
        if let open { throw unterminated(open) }
    }

    /// Returns all certificates, of which there must be at least one. Other blocks, such as a key, are ignored.
    /// - Parameter parse: Parses one block in PEM format, as `NIOSSLCertificate.fromPEMBytes` does.
    public func certificates<Certificate>(
        _ parse: ([UInt8]) throws -> [Certificate]
    ) throws(TextFileError) -> [Certificate] {
        var certificates: [Certificate] = []
        for block in blocks where block.isCertificate {
            guard let parsed = try? parse(block.bytes) else {
                throw malformed("the certificate in line \(block.firstLine) is not valid: copy it again")
            }
            certificates += parsed
        }
        if let bundle = blocks.first(where: { $0.label == "PKCS7" }) {
            throw malformed("line \(bundle.firstLine) begins a PKCS7 block: convert it with openssl pkcs7 -print_certs")
        }
        guard !certificates.isEmpty else { throw lacks("certificate") }
        return certificates
    }

    /// Returns the first private key, which must not be encrypted. Other blocks are ignored.
    /// - Parameter parse: Parses one block in PEM format.
    public func privateKey<Key>(_ parse: ([UInt8]) throws -> Key) throws(TextFileError) -> Key {
        guard let block = blocks.first(where: \.isPrivateKey) else { throw lacks("private key") }
        let subject = "the private key in line \(block.firstLine)"
        guard !block.label.hasPrefix("ENCRYPTED"), !block.lines.contains(where: { $0.hasPrefix("Proc-Type:") }) else {
            throw malformed("\(subject) has a password: remove it with openssl pkey")
        }
        guard let key = try? parse(block.bytes) else {
            throw malformed("\(subject) is not valid: write it again with openssl pkey")
        }
        return key
    }

    /// Returns the label of a boundary such as `-----BEGIN CERTIFICATE-----`; nil for any other line.
    private static func label(of line: Substring, after prefix: String) -> Substring? {
        let dashes = "-----"
        guard line.hasPrefix(prefix), line.hasSuffix(dashes) else { return nil }
        let label = line.dropFirst(prefix.count).dropLast(dashes.count)
        return label.allSatisfy { $0.isASCII && ($0.isUppercase || $0.isNumber || " #.".contains($0)) } ? label : nil
    }

    /// Returns whether a line has a part of a boundary, also with the dashes of a word processor.
    private static func mentionsBoundary(_ line: Substring) -> Bool {
        line.indices.contains { index in
            guard "-–—".contains(line[index]) else { return false }
            let rest = line[index...].dropFirst()
            return rest.hasPrefix("BEGIN") || rest.hasPrefix("END")
        }
    }

    private func lacks(_ expected: String) -> TextFileError {
        guard let block = blocks.first else { return malformed("it has no \(expected): write it in PEM format") }
        let found =
            block.isCertificate ? "a certificate" : block.isPrivateKey ? "a private key" : "a block \(block.label)"
        return malformed("it has \(found) in line \(block.firstLine), but no \(expected): name the file that has one")
    }

    private func unterminated(_ block: Block) -> TextFileError {
        malformed("the PEM block in line \(block.firstLine) has no matching END line: copy it again")
    }

    private func malformed(_ message: String) -> TextFileError { TextFileError(.malformed, file: file.name, message) }
}
