/// A format of files that people give by mistake in place of a text or a backup.
package enum BinaryFormat: Equatable, Sendable {
    case sqlite
    /// A compressed file, and the command that writes its content to standard output.
    case compressed(name: String, command: String)

    /// The number of bytes that suffices to recognize a format.
    package static let magicBytes = 16

    private static let all: [(magic: [UInt8], format: BinaryFormat)] = [
        (Array("SQLite format 3\0".utf8), .sqlite),
        ([0x1f, 0x8b], .compressed(name: "gzip", command: "gunzip -c")),
        ([0x28, 0xb5, 0x2f, 0xfd], .compressed(name: "zstd", command: "zstd -dc")),
        ([0xfd, 0x37, 0x7a, 0x58], .compressed(name: "xz", command: "xz -dc")),
        ([0x42, 0x5a, 0x68], .compressed(name: "bzip2", command: "bzip2 -dc")),
        ([0x04, 0x22, 0x4d, 0x18], .compressed(name: "lz4", command: "lz4 -dc")),
        ([0x50, 0x4b, 0x03, 0x04], .compressed(name: "zip", command: "unzip -p")),
    ]

    /// Returns the format of a file that begins with these bytes; nil if it is none of these.
    package init?(of bytes: some Collection<UInt8>) {
        guard let found = Self.all.first(where: { bytes.starts(with: $0.magic) }) else { return nil }
        self = found.format
    }
}
