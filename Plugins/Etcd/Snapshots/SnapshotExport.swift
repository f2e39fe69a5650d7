#if Etcd
import FoundationEssentials
import RaftKeyValue
import SwiftProtobuf

/// Turns a store into the buckets of a snapshot of etcd, which ``SnapshotImport`` describes.
enum SnapshotExport {
    private typealias Row = BoltWriter.Row
    typealias Rows = BoltWriter.Rows

    /// The distance from the store's revision to that of the file. The store goes on after a backup, and etcd must
    /// not give out its revisions again.
    static var revisionStep: Revision { 1_000_000_000 }

    static func buckets(of machine: KeyValueMachine) throws -> [String: Rows] {
        let compacted = key(of: machine.revision + revisionStep, place: 0)
        let meta = SnapshotImport.compactionKeys.map { Row(key: $0, value: compacted) }
        let access = machine.access
        let auth = [
            Row(key: [UInt8]("authEnabled".utf8), value: [access.isEnabled ? 1 : 0]),
            Row(key: [UInt8]("authRevision".utf8), value: bigEndian(access.revision)),
        ]
        let empty = Rows(sorting: [])
        return [
            "key": rows(of: machine.itemsByRevision(), endingAt: compacted),
            "meta": Rows(sorting: meta),
            "lease": Rows(sorting: try machine.leases.map(row)),
            "auth": Rows(sorting: auth),
            "authUsers": Rows(sorting: try access.users.map(row)),
            "authRoles": Rows(sorting: try access.roles.map(row)),
            "alarm": empty, "cluster": empty, "members": empty, "members_removed": empty,
        ]
    }

    private static func rows(of items: KeyValueMachine.ItemsByRevision, endingAt end: [UInt8]) -> Rows {
        var places: [Int64] = []
        var previous: Revision?
        for revision in (0..<items.count).lazy.map(items.modRevision) {
            places.append(revision == previous ? places[places.count - 1] + 1 : 0)
            previous = revision
        }
        return Rows(count: items.count + 1) { [places] index in
            // etcdutl takes the revision from the last row. Its own --bump-revision leaves such an empty one.
            guard index < items.count else { return Row(key: end, value: []) }
            let item = try items.item(at: index)
            return Row(
                key: key(of: item.modRevision, place: places[index]),
                value: try PBItem(item).serializedBytes(partial: true))
        }
    }

    /// Returns the key of a change.
    /// - Parameter place: The number of earlier changes in the same revision.
    static func key(of revision: Revision, place: Int64) -> [UInt8] {
        bigEndian(revision) + [UInt8(ascii: "_")] + bigEndian(place)
    }

    private static func row(of lease: KeyValueLease) throws -> Row {
        var stored = PBStoredLease()
        stored.id = lease.id.rawValue
        // Rounded up, because a lease must not end early.
        let time = lease.timeToLive.components
        stored.ttl = time.seconds + time.attoseconds.signum()
        return Row(key: bigEndian(stored.id), value: try stored.serializedBytes())
    }

    private static func row(of user: KeyValueUser) throws -> Row {
        var stored = PBStoredUser()
        stored.name = user.name
        stored.password = Data(user.passwordHash)
        stored.roles = user.roles
        stored.options.noPassword = user.passwordHash.isEmpty
        return Row(key: [UInt8](user.name.utf8), value: try stored.serializedBytes())
    }

    private static func row(of role: KeyValueRole) throws -> Row {
        var stored = PBStoredRole()
        stored.name = role.name
        stored.permissions = role.permissions.map { PBPermission($0) }
        return Row(key: [UInt8](role.name.utf8), value: try stored.serializedBytes())
    }

    private static func bigEndian(_ number: some FixedWidthInteger) -> [UInt8] {
        withUnsafeBytes(of: number.bigEndian) { [UInt8]($0) }
    }
}
#endif
