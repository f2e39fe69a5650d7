import RaftCore

/// A record of the log file: the length and the checksum of the encoded batches, and then these.
struct LogFileRecord {
    var batches: [StorageBatch]
    var bytes: [UInt8]

    init(_ batches: [StorageBatch]) {
        self.batches = batches
        let body = batches.encoded()
        bytes = Self.header(of: body) + body
    }

    /// Reads the record at `place`; nil if it is not whole.
    init?(in file: [UInt8], at place: Int) {
        guard place + 16 <= file.count else { return nil }
        let length = file.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: place, as: UInt64.self) }
        guard length <= file.count - place - 16 else { return nil }
        bytes = Array(file[place..<place + 16 + Int(length)])
        let body = Array(bytes[16...])
        guard bytes.starts(with: Self.header(of: body)),
            let batches = try? body.withUnsafeBytes({ try [StorageBatch](decoding: $0) })
        else {
            return nil
        }
        self.batches = batches
    }

    private static func header(of body: [UInt8]) -> [UInt8] {
        let checksum = body.reduce(0xCBF2_9CE4_8422_2325) { ($0 ^ UInt64($1)) &* 0x0100_0000_01B3 }
        return [UInt64(body.count), checksum].withUnsafeBytes { Array($0) }
    }
}
