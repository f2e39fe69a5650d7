import RaftCore
import RaftMembership

/// A former release of the stored state machine under test.
struct FormerStoredRelease: Sendable {
    let version: Int
    let make: @Sendable (_ directory: String) throws -> any StoredStateMachine
}

// Two releases side by side, as in a rolling upgrade (rule C10).
extension StoredMachineTrial {
    func rollingUpgrade(from former: FormerStoredRelease) throws {
        let version = former.version
        let makeNew: (String) throws -> any StoredStateMachine = { try self.suite.make($0) }
        var old = try UpgradedMember("the former release", in: makeDirectory(), former.make)
        var new = try UpgradedMember("this release", in: makeDirectory(), makeNew)
        let shared = entries.filter { $0.command.map { Machine.traits(of: $0).version <= version } ?? true }
        for (number, entry) in shared.enumerated() {
            let position = EntryPosition(index: entry.position.index, time: entry.position.time, version: version)
            try apply(entry.command, at: position, to: (old, new))
            if number == shared.count / 3 {
                log.add("each release opens the files of the other")
                for member in [old, new] { member.close() }
                let directory = old.directory
                old = try UpgradedMember(old.name, in: new.directory, former.make)
                new = try UpgradedMember(new.name, in: directory, makeNew)
            }
            if number == 2 * shared.count / 3 {
                log.add("each release installs a snapshot of the other")
                let snapshots = (old: try old.snapshot(in: version), new: try new.snapshot(in: version))
                try old.install(snapshots.new, in: version)
                try new.install(snapshots.old, in: version)
            }
        }
        log.add("this release opens the files of the former one, and the version is raised")
        old.close()
        old = try UpgradedMember("the upgraded member", in: old.directory, makeNew)
        let usable = (old.machine as? any UpgradeAwareStateMachine)?.usableVersion() ?? Machine.version
        guard usable >= Machine.version else {
            let reasons = old.machine.health.problems.map { ": \($0.message)" }.joined()
            throw failure("version \(Machine.version) would never be used\(reasons)")
        }
        let start = entries.last?.position.time ?? .zero
        for entry in entries {
            let position = EntryPosition(
                index: entry.position.index + entries.count, time: start + entry.position.time, version: Machine.version
            )
            try apply(entry.command, at: position, to: (old, new))
        }
    }

    /// Applies an entry on two members, and compares their results and their digests.
    private func apply(
        _ command: Machine.Command?, at position: EntryPosition, to members: (UpgradedMember, UpgradedMember)
    ) throws {
        let (one, other) = members
        log.add("apply \(command.map { "\($0)" } ?? "an entry without a command") in version \(position.version)")
        let bytes = try command.map(Machine.encoded)
        let outcomes = (try one.commit(bytes, at: position), try other.commit(bytes, at: position))
        guard outcomes.0 == outcomes.1 else {
            throw failure("the command gave \(outcomes.0) in \(one.name), and \(outcomes.1) in \(other.name)")
        }
        guard try one.digest(in: position.version) == other.digest(in: position.version) else {
            throw failure("\(one.name) and \(other.name) have different digests")
        }
    }
}

/// An open state machine of any release. It is closed with this object.
private final class UpgradedMember {
    typealias Outcome = Result<[UInt8], CommandRefused>

    let name: String
    let directory: String
    private(set) var machine: any StoredStateMachine
    private var isOpen = false
    private let records = [StateRecord(key: 0, value: [1])]

    init(_ name: String, in directory: String, _ make: (String) throws -> any StoredStateMachine) throws {
        self.name = name
        self.directory = directory
        do { machine = try make(directory) } catch { throw FailedMachineCall(name: "make", cause: error) }
        _ = try call("open") { try machine.open() }
        isOpen = true
    }

    deinit { close() }

    func close() {
        if isOpen { machine.close() }
        isOpen = false
    }

    /// Applies an entry as a batch of its own, and returns the encoded output or the refusal.
    func commit(_ command: [UInt8]?, at position: EntryPosition) throws -> Outcome {
        machine.advance(to: position)
        let outcome = try command.map { command in try call("apply") { try machine.outcome(ofEncoded: command) } }
        try call("commit") { try machine.commit(records) }
        return outcome ?? .success([])
    }

    func digest(in version: Int) throws -> [UInt8]? {
        try call("writeForDigest") { try machine.snapshot()?.bytesForDigest(version: version) }
    }

    func snapshot(in version: Int) throws -> [UInt8] {
        try call("snapshot") { try machine.snapshot()?.bytes(version: version) ?? [] }
    }

    func install(_ snapshot: [UInt8], in version: Int) throws {
        try call("install") { try machine.install(SnapshotSource(snapshot, version: version), records: records) }
    }

    private func call<Value>(_ method: String, _ body: () throws -> Value) throws -> Value {
        do { return try body() } catch { throw FailedMachineCall(name: method, release: name, cause: error) }
    }
}
