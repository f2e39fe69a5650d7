import RaftCore
import RaftMembership

/// A former release of the stored state machine under test.
struct FormerStoredRelease: Sendable {
    let codec: FormerCodec
    let make: @Sendable (_ directory: String) throws -> any StoredStateMachine
}

// Two releases side by side, as in a rolling upgrade (rule C10).
extension StoredMachineTrial {
    /// The visible state of a member of either release.
    private struct Observation {
        /// The state and all answers; nil for the former release.
        var reads: [ReadResult]?
        /// The answers that a client of the former release gets.
        var answers: [ReadResult]
        var digest: [UInt8]?

        /// Returns the first difference in words; nil if there is none.
        func difference(from expected: Observation) -> String? {
            if let reads, let other = expected.reads, let found = reads.difference(from: other) { return found }
            return FormerCodec.difference(answers, from: expected.answers)
                ?? (digest == expected.digest ? nil : "they have different digests")
        }
    }

    func rollingUpgrade(from former: FormerStoredRelease) throws {
        var version = former.codec.version
        let makeNew: (String) throws -> any StoredStateMachine = { try self.suite.make($0) }
        var old = try UpgradedMember("the former release", in: makeDirectory(), former.make)
        var new = try UpgradedMember("this release", in: makeDirectory(), makeNew)
        let queries = suite.queries.compactMap { query in
            var bytes: [UInt8] = []
            return (try? Machine.encodeQuery(query, into: &bytes)).map { bytes }
        }
        func observe(_ member: UpgradedMember) throws -> Observation {
            let readable = member.machine.copy() ?? member.machine
            return Observation(
                reads: (readable as? Machine).map(suite.reads),
                answers: former.codec.answers(of: readable, to: queries),
                digest: try member.digest(in: version))
        }

        /// Compares the members with their states before `step`: comparing them with each other misses what both lose.
        func requireNoChange(by step: String, _ body: () throws -> Void) throws {
            log.add(step)
            let before = try observe(new)
            try body()
            for member in [new, old] {
                guard let difference = try observe(member).difference(from: before) else { continue }
                throw failure("\(member.name) differs from the state before the last step: \(difference)")
            }
        }

        var index: LogIndex = 0
        func apply(_ command: FormerCodec.Command?, at time: Duration) throws {
            log.add("apply \(command?.text ?? "an entry without a command") in version \(version)")
            index = index.next
            let position = EntryPosition(index: index, time: time, version: version)
            let one = try old.commit(command?.bytes, at: position)
            let other = try new.commit(command?.bytes, at: position)
            guard one == other else {
                throw failure("the command gave \(one) in \(old.name), and \(other) in \(new.name)")
            }
            if let difference = try observe(new).difference(from: observe(old)) {
                throw failure("\(new.name) differs from \(old.name): \(difference)")
            }
        }

        for (number, entry) in entries.enumerated() {
            if let command = entry.command {
                for shared in try former.codec.sharedCommands(for: command, in: self, using: &random) {
                    try apply(shared, at: entry.position.time)
                }
            } else {
                try apply(nil, at: entry.position.time)
            }
            if number == entries.count / 3 {
                try requireNoChange(by: "each release opens the files of the other") {
                    for member in [old, new] { member.close() }
                    let directory = old.directory
                    old = try UpgradedMember(old.name, in: new.directory, former.make)
                    new = try UpgradedMember(new.name, in: directory, makeNew)
                }
            }
            if number == 2 * entries.count / 3 {
                try requireNoChange(by: "each release installs a snapshot of the other") {
                    let snapshots = (old: try old.snapshot(in: version), new: try new.snapshot(in: version))
                    try old.install(snapshots.new, in: version)
                    try new.install(snapshots.old, in: version)
                }
            }
        }
        try requireNoChange(by: "this release opens the files of the former one") {
            old.close()
            old = try UpgradedMember("the upgraded member", in: old.directory, makeNew)
        }
        let usable = (old.machine as? any UpgradeAwareStateMachine)?.usableVersion() ?? Machine.version
        guard usable >= Machine.version else {
            let reasons = old.machine.health.problems.map { ": \($0.message)" }.joined()
            throw failure("version \(Machine.version) would never be used\(reasons)")
        }
        version = Machine.version
        let start = entries.last?.position.time ?? .zero
        for entry in entries {
            let command = try entry.command.map { FormerCodec.Command(text: "\($0)", bytes: try Machine.encoded($0)) }
            try apply(command, at: start + entry.position.time)
        }
    }
}

/// An open state machine of any release. It is closed with this object.
private final class UpgradedMember {
    typealias Outcome = Result<[UInt8], PortableRefusal>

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
        var outcome = Outcome.success([])
        if let command {
            outcome = try call("apply") { try machine.outcome(ofEncoded: command, at: position) }
        } else {
            machine.advance(to: position)
        }
        try call("commit") { try machine.commit(records) }
        return outcome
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
