import RaftCore
import RaftPlatform

/// The bytes of the files of a certificate.
struct FileContents: Equatable, Sendable {
    let certificate: [UInt8]
    /// Nil if the other files are checked without the key.
    let key: [UInt8]?
    let authorities: [UInt8]

    /// The greatest size of a file in bytes. A larger one does not have certificates.
    private static let largest = 1 << 20

    init(_ files: TLSFiles, withKey: Bool = true) throws(TransportError) {
        certificate = try Self.read(files.certificate, "certificate")
        key = withKey ? try Self.read(files.key, "private key") : nil
        authorities = try Self.read(files.authorities, "CA file")
    }

    private static func read(_ path: String, _ kind: String) throws(TransportError) -> [UInt8] {
        func wrong(_ why: String, isUnavailable: Bool = true) -> TransportError {
            var error = TransportError("\(kind) \(path) cannot be read: \(why)")
            error.isFileUnavailable = isUnavailable
            return error
        }
        let bytes: [UInt8]
        do {
            // Symbolic links are followed: Kubernetes mounts secrets that way.
            bytes = try Descriptor<SystemError>(path: path, flags: O_RDONLY).read(at: nil, count: largest + 1)
        } catch {
            throw wrong("\(error)")
        }
        guard bytes.count <= largest else { throw wrong("it is larger than \(largest) bytes", isUnavailable: false) }
        guard !bytes.isEmpty else { throw wrong("it is empty") }
        return bytes
    }
}
