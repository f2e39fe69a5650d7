package import RaftCore
import RaftMembership
import RaftPlatform

/// The file name of a snapshot's body, complete or not.
///
/// | name | content |
/// |---|---|
/// | `snapshot-GROUP-INDEX-TERM-SIZE-CHECKSUM` | a finished body, complete and durable |
/// | the same with `.part` | the part received so far from another node; kept to continue the transfer |
/// | `snapshot-GROUP.building` | a body that this node is writing; useless after its process has ended |
///
/// Numbers are in lower-case hexadecimal with leading zeros. The group and the body's CRC-32C have 8 digits, the others
/// 16.
package struct SnapshotFile: Hashable, Sendable {
    package enum Kind: Hashable, Sendable {
        case finished(SnapshotID)
        case part(SnapshotID)
        case building
    }

    var group: GroupID
    package var kind: Kind

    package init(_ kind: Kind, of group: GroupID) {
        self.group = group
        self.kind = kind
    }

    private static let prefix = "snapshot-"
    private static let partSuffix = ".part"

    package var name: String {
        let head = Self.prefix + hexadecimal(group.rawValue)
        func body(_ id: SnapshotID) -> String {
            let numbers = [id.last.index.rawValue, id.last.term.rawValue, id.size].map { hexadecimal($0) }
            return ([head] + numbers + [hexadecimal(id.checksum)]).joined(separator: "-")
        }
        switch kind {
        case .finished(let id): return body(id)
        case .part(let id): return body(id) + Self.partSuffix
        case .building: return head + ".building"
        }
    }

    /// Returns nil if `name` is not exactly the name of such a file.
    package init?(named name: String) {
        guard name.hasPrefix(Self.prefix), let group = UInt32(name.dropFirst(Self.prefix.count).prefix(8), radix: 16)
        else { return nil }
        self.init(.building, of: GroupID(rawValue: group))
        if name == self.name { return }
        let isPart = name.hasSuffix(Self.partSuffix)
        let fields = name.dropLast(isPart ? Self.partSuffix.count : 0).split(separator: "-")
        guard fields.count == 6, let index = UInt64(fields[2], radix: 16), let term = UInt64(fields[3], radix: 16),
            let size = UInt64(fields[4], radix: 16), let checksum = UInt32(fields[5], radix: 16)
        else { return nil }
        let last = LogID(term: Term(term), index: LogIndex(index))
        let id = SnapshotID(last: last, size: size, checksum: checksum)
        kind = isPart ? .part(id) : .finished(id)
        guard name == self.name else { return nil }
    }

    /// The snapshot that the file belongs to, or nil while its position is not yet known.
    var id: SnapshotID? {
        switch kind {
        case .finished(let id), .part(let id): id
        case .building: nil
        }
    }

    var isPart: Bool {
        if case .part = kind { true } else { false }
    }
}
