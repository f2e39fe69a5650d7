package import RaftCore
import RaftMembership
import RaftPlatform

/// The file name of a snapshot's body, complete or not.
///
/// | name | content |
/// |---|---|
/// | `snapshot-GROUP-INDEX-TERM-SIZE-CHECKSUM` | a finished body, complete and durable |
/// | the same with `.part` | the part received so far from another node; kept to continue the transfer |
/// | `snapshot-GROUP.building` | a body that this node is writing; useless after its process has exited |
///
/// Numbers are in lower-case hexadecimal with leading zeros. `groupNumber` and the body's CRC-32C have 8 digits, the
/// others 16.
package enum SnapshotFile: Hashable, Sendable {
    case finished(SnapshotID)
    case part(SnapshotID)
    case building

    private static let prefix = "snapshot-" + hexadecimal(groupNumber)
    private static let partSuffix = ".part"

    package var name: String {
        func body(_ id: SnapshotID) -> String {
            let numbers = [id.last.index.rawValue, id.last.term.rawValue, id.size].map { hexadecimal($0) }
            return ([Self.prefix] + numbers + [hexadecimal(id.checksum)]).joined(separator: "-")
        }
        switch self {
        case .finished(let id): return body(id)
        case .part(let id): return body(id) + Self.partSuffix
        case .building: return Self.prefix + ".building"
        }
    }

    /// Returns nil if `name` is not exactly the name of such a file.
    package init?(named name: String) {
        self = .building
        if name == self.name { return }
        let isPart = name.hasSuffix(Self.partSuffix)
        let fields = name.dropLast(isPart ? Self.partSuffix.count : 0).split(separator: "-")
        guard fields.count == 6, let index = UInt64(fields[2], radix: 16), let term = UInt64(fields[3], radix: 16),
            let size = UInt64(fields[4], radix: 16), let checksum = UInt32(fields[5], radix: 16)
        else { return nil }
        let last = LogID(term: Term(term), index: LogIndex(index))
        let id = SnapshotID(last: last, size: size, checksum: checksum)
        self = isPart ? .part(id) : .finished(id)
        guard name == self.name else { return nil }
    }

    /// The snapshot that the file belongs to, or nil while its position is not yet known.
    var id: SnapshotID? {
        switch self {
        case .finished(let id), .part(let id): id
        case .building: nil
        }
    }

    var isPart: Bool {
        if case .part = self { true } else { false }
    }
}
