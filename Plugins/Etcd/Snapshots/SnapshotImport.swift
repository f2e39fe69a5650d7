#if Etcd
import FoundationEssentials
import RaftCore
import RaftFiles
import RaftKeyValue
import SwiftProtobuf

/// Turns a snapshot of etcd into a store. Only the keys are held in memory: each has the place of its row in the file,
/// from which its value is read again when the state is written.
///
/// Numbers are big-endian and have 8 bytes. The messages are in `etcd.proto`.
///
/// | bucket | key | value |
/// |---|---|---|
/// | `key` | a revision, `_`, the place in that revision, and `t` for a delete | `Item` |
/// | `meta` | one of ``compactionKeys`` | a key of the bucket `key` |
/// | `lease` | the number | `StoredLease` |
/// | `auth` | `authEnabled`; `authRevision` | a byte; a number |
/// | `authUsers`, `authRoles` | the name | `StoredUser`, `StoredRole` |
/// | `alarm` | `RaisedAlarm` | |
struct SnapshotImport {
    private typealias Corruption = BoltReader.Corruption

    static let compactionKeys = ["finishedCompactRev", "scheduledCompactRev"].map { [UInt8]($0.utf8) }
    /// The number of problems that an error names. It counts the others.
    private static var namedProblems: Int { 1000 }

    private let file: BoltReader
    private var builder = KeyValueMachine.Builder()
    private var revision: Revision = 1
    /// The size of the values, less that of the references which stand for them.
    private var omittedBytes = 0
    private var warnings: [String] = []
    private var doubts: [String] = []
    private var problems: [String] = []
    private var problemCount = 0

    private init(_ file: BoltReader) { self.file = file }

    /// Returns the store of a file, and notes for the operator; nil if the file has another format.
    /// - Parameter wallClock: The time at which the new cluster begins; nil to keep the revisions as they are.
    /// - Throws: `StorageError` that names the corruption, or everything that the store cannot hold.
    static func read(_ path: String, at wallClock: Duration?) throws -> ImportedState? {
        do {
            guard let file = try BoltReader(File(opening: path)) else { return nil }
            guard file.has(bucket: "key") else {
                throw StorageError(
                    .foreign, "\(path) is a database of bbolt, but not of etcd: use a file of 'etcdctl snapshot save'")
            }
            var work = SnapshotImport(file)
            var (machine, notes) = try work.readStore(at: path)
            if let wallClock { machine.beginNewCluster(timeSince1970: wallClock) }
            let view = machine.snapshot { [file = file.file] key, reference in
                guard let item = try? Self.item(at: reference, in: file), item.key.elementsEqual(key) else {
                    throw StorageError(.io, "\(path) has changed while it was read: retry with a copy")
                }
                return [UInt8](item.value)
            }
            return ImportedState(view, notes: notes, doubts: work.doubts)
        } catch let corruption as Corruption {
            throw StorageError(
                .corrupt,
                "\(path) is a corrupt snapshot of etcd: \(corruption.reason); nothing was changed: copy it again, or "
                    + "take a new one with 'etcdctl snapshot save'")
        }
    }

    private mutating func readStore(at path: String) throws -> (state: KeyValueMachine, notes: [String]) {
        try checkOrigin()
        try readLeases()
        try readKeys()
        try file.readBackwards(bucket: "meta") { key, value in
            if Self.compactionKeys.contains([UInt8](key)) { revision = max(revision, try Self.revision(in: value)) }
        }
        var machine = KeyValueMachine()
        do { machine = try builder.finish(at: revision) } catch { addProblem("\(error)") }
        try readAccess(into: &machine)
        checkLimits(of: machine)
        guard problems.isEmpty else {
            if problemCount > problems.count { problems.append("and \(problemCount - problems.count) more") }
            throw StorageError(
                .rejected,
                "\(path) has data that the store cannot hold, so nothing was changed; change this in etcd, and take a "
                    + "new snapshot: " + problems.joined(separator: " | "))
        }
        let access = machine.access
        let summary =
            "a snapshot of etcd at revision \(revision); keys: \(machine.count), leases: \(machine.status.leases), "
            + "users: \(access.users.count), roles: \(access.roles.count); authentication is "
            + (access.isEnabled ? "on" : "off")
        return (machine, [summary] + warnings.map { "warning: " + $0 })
    }

    private mutating func checkOrigin() throws {
        if !file.hasDigest {
            doubts.append(
                "the file has no SHA-256, so corruption can go undetected, and a copy of member/snap/db can lack the "
                    + "latest writes; use 'etcdctl snapshot save' if etcd still runs")
        }
        var isCorrupt = false
        try file.readBackwards(bucket: "alarm") { key, _ in
            if try Self.decode(key, as: PBRaisedAlarm.self).alarm == .corrupt { isCorrupt = true }
        }
        if isCorrupt {
            doubts.append("etcd had the alarm CORRUPT, so this file may be from the member whose data has diverged")
        }
    }

    private mutating func readLeases() throws {
        try file.readBackwards(bucket: "lease") { _, value in
            let lease = try Self.decode(value, as: PBStoredLease.self)
            let id = LeaseID(rawValue: lease.id)
            do { try builder.add(id, timeToLive: .seconds(lease.ttl)) } catch { addProblem("lease \(id): \(error)") }
        }
    }

    /// Reads the newest change first, so that replaced values need no memory.
    private mutating func readKeys() throws {
        // The keys whose newest change is a delete, or was rejected.
        var absent: Set<[UInt8]> = []
        var orphans = (count: 0, example: [UInt8]())
        try file.readBackwards(bucket: "key") { position, value in
            let changed = try Self.revision(in: position)
            revision = max(revision, changed)
            let isDelete = position.count == 18
            // etcdutl's --bump-revision leaves an empty row.
            guard isDelete || !value.isEmpty else { return }
            let stored = try Self.decode(value, as: PBItem.self)
            guard isDelete || stored.modRevision == changed else {
                throw Corruption("the row of revision \(changed) has an item of revision \(stored.modRevision)")
            }
            let key = [UInt8](stored.key)
            guard !absent.contains(key), !builder.contains(key) else { return }
            guard !isDelete else { return _ = absent.insert(key) }
            var item = KeyValueItem(
                key: key, value: [UInt8](stored.value), createRevision: stored.createRevision, modRevision: changed,
                version: stored.version)
            if stored.lease != 0 {
                let lease = LeaseID(rawValue: stored.lease)
                if builder.contains(lease) { item.lease = lease } else { orphans = (orphans.count + 1, key) }
            }
            var reference = ByteWriter(capacity: 12)
            reference.write(Int64(file.valueOffset))
            reference.write(UInt32(value.count))
            do {
                try builder.add(item, reference: reference.bytes)
                omittedBytes += item.value.count - reference.count
            } catch {
                absent.insert(key)
                addProblem("key \(Self.quoted(key)): \(error)")
            }
        }
        guard orphans.count > 0 else { return }
        warnings.append(
            "keys whose lease is not in the file stay until you delete them, as in etcd: \(orphans.count), such as "
                + Self.quoted(orphans.example))
    }

    /// Reads the row that `readKeys` has made a reference to.
    private static func item(at reference: [UInt8], in file: File) throws -> PBItem {
        try reference.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            let offset = Int(try reader.read(Int64.self))
            return try PBItem(serializedBytes: file.read(Int(try reader.read(UInt32.self)), at: offset), partial: true)
        }
    }

    private mutating func readAccess(into machine: inout KeyValueMachine) throws {
        var isEnabled = false
        var revision: UInt64 = 1
        try file.readBackwards(bucket: "auth") { key, value in
            switch String(decoding: key, as: UTF8.self) {
            case "authEnabled" where value.count == 1 && value[0] <= 1: isEnabled = value[0] == 1
            case "authRevision" where value.count == 8:
                revision = UInt64(bigEndian: value.loadUnaligned(as: UInt64.self))
            // Skipping it could turn authentication off.
            default: throw Corruption("the row \(Self.quoted([UInt8](key))) is not valid")
            }
        }
        var users: [KeyValueUser] = []
        try file.readBackwards(bucket: "authUsers") { name, value in
            let stored = try Self.decode(value, as: PBStoredUser.self)
            let hash = stored.options.noPassword ? [] : [UInt8](stored.password)
            let user = KeyValueUser(name: stored.name, passwordHash: hash, roles: stored.roles)
            if fits("user \(Self.quoted([UInt8](name)))", users: [user]) { users.append(user) }
            if !hash.isEmpty, !PasswordHasher.isValid(hash), warnings.count < Self.namedProblems {
                warnings.append(
                    "user \(Self.quoted([UInt8](name))) cannot log in, because its hash is not bcrypt with a cost of "
                        + "at most 16; set its password again")
            }
        }
        var roles: [KeyValueRole] = []
        try file.readBackwards(bucket: "authRoles") { name, value in
            let stored = try Self.decode(value, as: PBStoredRole.self)
            // A permission of an unknown kind allows nothing in etcd.
            let permissions = stored.permissions.compactMap { KeyValuePermission($0) }
            let role = KeyValueRole(name: stored.name, permissions: permissions)
            if fits("role \(Self.quoted([UInt8](name)))", roles: [role]) { roles.append(role) }
        }
        do {
            machine.access = try KeyValueAccess(isEnabled: isEnabled, revision: revision, users: users, roles: roles)
        } catch {
            addProblem("\(error)")
        }
        guard isEnabled else { return }
        warnings.append("users restrict only etcd's API; clients of clients.listen, such as raftctl, reach all keys")
    }

    /// Checks a user or role alone, so that a problem can name it.
    private mutating func fits(_ name: String, users: [KeyValueUser] = [], roles: [KeyValueRole] = []) -> Bool {
        do {
            _ = try KeyValueAccess(isEnabled: false, revision: 1, users: users, roles: roles)
            return true
        } catch {
            addProblem("\(name): \(error)")
            return false
        }
    }

    /// Warns of limits that an operator must raise.
    private mutating func checkLimits(of machine: KeyValueMachine) {
        var status = machine.status
        status.bytes += omittedBytes
        if status.limits.requestBytes > KeyValueLimits().requestBytes {
            warnings.append(
                "the file has long values, so the store takes requests of \(status.limits.requestBytes >> 20)MiB; "
                    + "set raft.maximumCommandBytes to 12MiB on each node")
        }
        guard status.isOverLimit else { return }
        warnings.append(
            "the store has \(status.bytes) bytes, and its limit is \(status.limits.sizeBytes); it refuses puts until "
                + "you raise that with 'raftctl store limits --size'")
    }

    private mutating func addProblem(_ problem: @autoclosure () -> String) {
        problemCount += 1
        if problemCount <= Self.namedProblems { problems.append(problem()) }
    }

    // MARK: Fields

    private static func revision(in key: UnsafeRawBufferPointer) throws -> Revision {
        guard key.count == 17 || key.count == 18 && key[17] == UInt8(ascii: "t"), key[8] == UInt8(ascii: "_"),
            key[0] < 128
        else { throw Corruption("a revision is not valid") }
        return Revision(bigEndian: key.loadUnaligned(as: Revision.self))
    }

    private static func decode<Value: SwiftProtobuf.Message>(_ bytes: UnsafeRawBufferPointer, as: Value.Type) throws
        -> Value
    {
        do {
            return try Value(serializedBytes: [UInt8](bytes), partial: true)
        } catch {
            throw Corruption("a row is not valid protobuf (\(error))")
        }
    }

    /// Returns the beginning of a key, without control characters.
    private static func quoted(_ key: [UInt8]) -> String {
        String(decoding: key.prefix(200), as: UTF8.self).debugDescription + (key.count > 200 ? "…" : "")
    }
}
#endif
