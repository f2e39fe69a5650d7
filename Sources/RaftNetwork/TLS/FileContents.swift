import Glibc
import RaftCore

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
        func wrong(_ why: String) -> TransportError { TransportError("\(kind) \(path) cannot be read: \(why)") }
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { throw wrong(String(cString: strerror(errno))) }
        defer { close(file) }
        var bytes: [UInt8] = []
        var piece = [UInt8](repeating: 0, count: 16 << 10)
        while true {
            let count = Glibc.read(file, &piece, piece.count)
            if count < 0, errno == EINTR { continue }
            guard count >= 0 else { throw wrong(String(cString: strerror(errno))) }
            if count == 0 { break }
            bytes += piece[..<count]
            guard bytes.count <= largest else { throw wrong("it is larger than \(largest) bytes") }
        }
        guard !bytes.isEmpty else { throw wrong("it is empty") }
        return bytes
    }
}
