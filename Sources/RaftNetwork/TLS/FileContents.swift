import RaftCore
import RaftFiles

/// The contents of the files of a certificate.
struct FileContents: Equatable, Sendable {
    let certificate: PEMFile
    /// Nil if the other files are checked without the key.
    let key: PEMFile?
    let authorities: PEMFile

    init(_ files: TLSFiles, withKey: Bool = true) throws(TransportError) {
        certificate = try Self.read(files.certificate, "certificate")
        key = withKey ? try Self.read(files.key, "private key") : nil
        authorities = try Self.read(files.authorities, "CA file")
    }

    private static func read(_ path: String, _ kind: String) throws(TransportError) -> PEMFile {
        do {
            return try PEMFile(path: path)
        } catch {
            throw TransportError(error, of: kind)
        }
    }
}

extension TransportError {
    /// Creates the error of a file of this kind, such as `private key`.
    init(_ error: TextFileError, of kind: String) {
        let isUnavailable = error.code == .unavailable
        self.init("\(kind) \(error.file) cannot be \(isUnavailable ? "read" : "used"): \(error.message)")
        isFileUnavailable = isUnavailable
    }
}
