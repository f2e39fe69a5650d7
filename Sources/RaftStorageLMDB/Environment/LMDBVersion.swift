import CLMDB
import RaftCore

/// A version of the LMDB library.
///
/// This storage verifies LMDB's pages itself, and knows only those of 0.9. LMDB 1.0 has the same functions but other
/// pages, so each side would take the intact files of the other for corrupt ones.
struct LMDBVersion: CustomStringConvertible {
    var major: Int32
    var minor: Int32
    var patch: Int32

    /// The version that this process has loaded, which need not be that of the header it was built with.
    static var loaded: LMDBVersion {
        var major: Int32 = 0
        var minor: Int32 = 0
        var patch: Int32 = 0
        mdb_version(&major, &minor, &patch)
        return LMDBVersion(major: major, minor: minor, patch: patch)
    }

    /// The patch number of the previews of 1.0, which call themselves 0.9.90.
    private static let previewPatch: Int32 = 90

    var description: String { "\(major).\(minor).\(patch)" }

    /// Throws `StorageError` code `misuse` unless this version has the file format of 0.9.
    func check() throws(StorageError) {
        if major == 0, minor == 9, patch < Self.previewPatch { return }
        throw StorageError(
            .misuse,
            "this program has loaded LMDB \(self), but the storage lmdb needs a release of LMDB 0.9, whose files have "
                + "another format: install 0.9 (see \"On a Mac\" in the guide Embedding) and build the program "
                + "again, or choose the storage sqlite for a new node")
    }
}
