import CRaftChecksum
import RaftClient
import RaftCore
import RaftMembership
import RaftTesting

/// A generator of modified frames. Their lengths and checksums are valid, so that a node reads most of them.
struct FrameMutator {
    /// Whether frames start with a length and a checksum. The protocols for peers and clients do this.
    var isFramed: Bool
    /// Numbers that are written into frames: boundary values, and the current terms and indices of the cluster.
    private var numbers = Self.bounds

    private static let bounds: [UInt64] = [
        0, 1, 2, 3, 0xFF, 0xFFFF, 0x7FFF_FFFF, 0x8000_0000, 0xFFFF_FFFF, 1 << 32, 1 << 40, (1 << 62) - 1, 1 << 62,
        (1 << 63) - 1, 1 << 63, .max,
    ]
    /// The size of the length and the checksum.
    private static let headerSize = 8

    init(isFramed: Bool) { self.isFramed = isFramed }

    mutating func update(with status: RaftStatus) {
        let term = status.term.rawValue
        let last = status.lastIndex.rawValue
        numbers = Self.bounds + [term, term + 1, last, last + 1, status.commitIndex.rawValue]
    }

    func mutate(_ frame: [UInt8], using random: inout SeededRandom) -> [UInt8] {
        var body = isFramed ? Array(frame.dropFirst(Self.headerSize)) : frame
        guard body.count > 1 else { return frame }
        switch Int.random(in: 0..<16, using: &random) {
        case 0...2: break
        case 3: body.removeLast(Int.random(in: 1..<body.count, using: &random))
        case 4: body += [UInt8](repeating: 1, count: .random(in: 1...64, using: &random))
        case 5: body[Int.random(in: 0..<body.count, using: &random)] = .random(in: 0...255, using: &random)
        default:
            for _ in 0..<Int.random(in: 1...4, using: &random) { overwriteNumber(in: &body, using: &random) }
        }
        return isFramed ? Self.frame(body) : body
    }

    /// Overwrites 1, 2, 4 or 8 bytes after the first byte, which is the kind of the message.
    private func overwriteNumber(in body: inout [UInt8], using random: inout SeededRandom) {
        let size = min(1 << Int.random(in: 0...3, using: &random), body.count - 1)
        let offset = Int.random(in: 1...body.count - size, using: &random)
        let number = numbers[Int.random(in: 0..<numbers.count, using: &random)]
        for byte in 0..<size { body[offset + byte] = UInt8(truncatingIfNeeded: number >> (8 * byte)) }
    }

    private static func frame(_ body: [UInt8]) -> [UInt8] {
        var writer = ByteWriter(capacity: headerSize + body.count)
        writer.write(UInt32(body.count + 4))
        writer.write(body.withUnsafeBytes { raft_crc32c(0, $0.baseAddress, $0.count) })
        writer.write(body)
        return writer.bytes
    }

    /// Throws if this type does not know the current frame format. All its frames would then be refused.
    static func check(against frame: [UInt8]) throws {
        guard Self.frame(Array(frame.dropFirst(headerSize))) == frame else {
            throw FuzzFailure("FrameMutator does not match the frame format: change it like FrameEncoder")
        }
    }
}
