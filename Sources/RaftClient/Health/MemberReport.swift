package import RaftCore
package import RaftMembership

/// The state of a member in one word: ready, or the first reason why it is not.
package enum MemberState: String, Sendable {
    case ready
    /// The node shuts down, or has stopped after an error.
    case stopped
    case halted, diskFull, diskStalled
    /// The node receives or installs the leader's snapshot.
    case snapshot
    case notMember, noLeader
    /// The node has not applied what was committed some seconds ago.
    case lagging
    /// The member is not heard from. No member says this of itself.
    case unreachable
    /// The member is heard from, but there is no report of it, or one with a state of a later release.
    case unknown
}

/// A member's report on itself, for operators. `WireFormat.md` describes the bytes.
package struct MemberReport: Hashable, Sendable {
    package var status: RaftStatus
    package var state: MemberState
    /// Whether the member has committed an entry of its term. Before that, a leader's commit index may be too low.
    package var hasCommittedInTerm = true
    /// Whether the last `raftctl verify` found that the member's state differs.
    package var stateDiffers = false
    /// Whether a write to its disk takes too long (rule D5). The state may name another reason first.
    package var isDiskStalled = false
    /// The members that it has lost contact with, and the time since their last message.
    package var lost: [NodeID: Duration] = [:]
    /// The snapshot that it receives or installs.
    package var snapshot: RaftStatus.Transfer?
    /// The size of its data directory; nil if it has none, or it was not measured yet.
    package var usedBytes: UInt64?
    /// The free space of the file system of that directory.
    package var freeBytes: UInt64?
    /// The number of reads since its start, without those that failed.
    package var reads: UInt64 = 0
    /// The number of snapshots that it has installed since its start.
    package var installedSnapshots: UInt64 = 0
    /// The counts of `RaftMetrics.proposeToCommit`; empty if it does not lead.
    package var commitTimes: [UInt64] = []
    /// The highest version of the state machine that its program knows.
    package var programVersion = 1
    /// The latest entries that its state machine has refused. Only other members get them.
    package var refusals = RefusedEntries()
    /// The first difference that it has found between its refusals and those of another member (rule C7).
    package var refusalDifference: RefusalDifference?
    /// The problems that its state machine names.
    package var machineProblems: [StateMachineProblem] = []

    package init(_ status: RaftStatus, state: MemberState) {
        self.status = status
        self.state = state
    }

    package func encode() -> [UInt8] {
        var writer = ByteWriter(capacity: 1024)
        writer.writeBlock(status.encode())
        writer.writeString(state.rawValue)
        let flags = [hasCommittedInTerm, stateDiffers, snapshot != nil, isDiskStalled]
        writer.write(flags.reversed().reduce(UInt8(0)) { $0 << 1 | ($1 ? 1 : 0) })
        if let snapshot {
            for number in [snapshot.index.rawValue, snapshot.bytes, snapshot.acknowledgedBytes] { writer.write(number) }
        }
        for number in [usedBytes ?? .max, freeBytes ?? .max, reads, installedSnapshots] { writer.write(number) }
        writer.write(UInt16(lost.count))
        for (id, silence) in lost.sorted(by: { $0.key < $1.key }) {
            writer.write(id.rawValue)
            writer.write(silence.milliseconds)
        }
        writer.write(UInt8(commitTimes.count))
        for count in commitTimes { writer.write(count) }
        writer.write(UInt32(clamping: programVersion))
        writer.write(refusals)
        writer.write(refusalDifference)
        writer.write(machineProblems)
        return writer.bytes
    }

    /// Decodes a report. Ignores flags and bytes at the end that a later release has added.
    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        var reader = ByteReader(bytes)
        var block = ByteReader(try reader.readRaw(Int(try reader.read(UInt32.self))))
        status = try RaftStatus(from: &block)
        state = MemberState(rawValue: try reader.readString()) ?? .unknown
        let flags: UInt8 = try reader.read()
        hasCommittedInTerm = flags & 1 != 0
        stateDiffers = flags & 2 != 0
        isDiskStalled = flags & 8 != 0
        if flags & 4 != 0 {
            snapshot = RaftStatus.Transfer(
                index: LogIndex(try reader.readBounded()), bytes: try reader.read(),
                acknowledgedBytes: try reader.read())
        }
        let used: UInt64 = try reader.read()
        let free: UInt64 = try reader.read()
        usedBytes = used == .max ? nil : used
        freeBytes = free == .max ? nil : free
        reads = try reader.read()
        installedSnapshots = try reader.read()
        for _ in 0..<(try reader.read(UInt16.self)) {
            let id = NodeID(try reader.read())
            lost[id] = .milliseconds(try reader.readBounded())
        }
        for _ in 0..<(try reader.read(UInt8.self)) { commitTimes.append(try reader.read()) }
        programVersion = Int(try reader.read(UInt32.self))
        refusals = try reader.readRefusals()
        refusalDifference = try reader.readRefusalDifference()
        for _ in 0..<(try reader.read(UInt8.self)) {
            machineProblems.append(StateMachineProblem(try reader.readString(), advice: try reader.readString()))
        }
    }
}

extension ByteWriter {
    fileprivate mutating func write(_ refusals: RefusedEntries) {
        write(refusals.after.rawValue)
        write(refusals.through.rawValue)
        write(UInt16(refusals.indexes.count))
        for index in refusals.indexes { write(index.rawValue) }
    }

    fileprivate mutating func write(_ difference: RefusalDifference?) {
        write(difference?.index.rawValue ?? 0)
        guard let difference else { return }
        write(difference.refusedBy.rawValue)
        write(difference.appliedBy.rawValue)
    }

    /// Writes the beginnings of the first problems, so that the report stays small.
    fileprivate mutating func write(_ problems: [StateMachineProblem]) {
        let problems = problems.prefix(4)
        write(UInt8(problems.count))
        for text in problems.flatMap({ [$0.message, $0.advice] }) {
            writeString(String(decoding: text.utf8.prefix(1000), as: UTF8.self))
        }
    }
}

extension ByteReader {
    fileprivate mutating func readRefusals() throws(WireError) -> RefusedEntries {
        var refusals = RefusedEntries()
        refusals.after = LogIndex(try readBounded())
        refusals.through = LogIndex(try readBounded())
        for _ in 0..<(try read(UInt16.self)) { refusals.indexes.append(LogIndex(try readBounded())) }
        return refusals
    }

    fileprivate mutating func readRefusalDifference() throws(WireError) -> RefusalDifference? {
        let index = LogIndex(try readBounded())
        guard index != .zero else { return nil }
        return RefusalDifference(index: index, refusedBy: NodeID(try read()), appliedBy: NodeID(try read()))
    }
}

/// The whole cluster as one node sees it: its own report, and those of the members that it hears from.
package struct ClusterView: Hashable, Sendable {
    package var own: MemberReport
    package var others: [MemberReport]

    package init(own: MemberReport, others: [MemberReport]) {
        self.own = own
        self.others = others
    }

    /// All reports, in the order of the ids.
    package var reports: [MemberReport] { (others + [own]).sorted { $0.status.node < $1.status.node } }

    /// The report of the leader; nil if there is none, or only that of a leader of an earlier term.
    package var leader: MemberReport? {
        reports.filter { $0.status.role == .leader && $0.status.term >= own.status.term }
            .max { $0.status.term < $1.status.term }
    }

    package func encode() -> [UInt8] {
        var writer = ByteWriter()
        for report in [own] + others { writer.writeBlock(report.encode()) }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws {
        self = try bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            func next() throws -> MemberReport {
                try MemberReport(decoding: try reader.readRaw(Int(try reader.read(UInt32.self))))
            }
            var view = ClusterView(own: try next(), others: [])
            while reader.remaining > 0 { view.others.append(try next()) }
            return view
        }
    }
}
