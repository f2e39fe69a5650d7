package import NIOCore

/// The protocol of a program that has connected to the wrong port, or that answers at one.
///
/// Ask only after the bytes were rejected as a frame: they are then explained, and never accepted.
package enum ForeignProtocol {
    case tls
    case httpRequest
    case httpResponse

    /// The first four bytes of each method of HTTP, and of the preface of HTTP/2.
    private static let methods = ["GET ", "HEAD", "POST", "PUT ", "DELE", "CONN", "OPTI", "TRAC", "PATC", "PRI "]

    /// Recognizes the first readable bytes; nil if they are of another protocol, or too few.
    package init?(beginning buffer: ByteBuffer) {
        guard let head = buffer.getBytes(at: buffer.readerIndex, length: 4) else { return nil }
        // A record of TLS has its kind, which is an alert or a handshake, and then a version from 3.1 on.
        let isTLS = (head[0] == 0x15 || head[0] == 0x16) && head[1] == 3 && (1...4).contains(head[2])
        // A server of HTTP/2 begins with the frame SETTINGS, which has the type 4 and 6 bytes for each setting.
        let isSettings = head[0] == 0 && head[1] == 0 && head[2] % 6 == 0 && head[3] == 4
        if isTLS {
            self = .tls
        } else if isSettings || head.elementsEqual("HTTP".utf8) {
            self = .httpResponse
        } else if Self.methods.contains(where: { head.elementsEqual($0.utf8) }) {
            self = .httpRequest
        } else {
            return nil
        }
    }
}
