import RaftMembership
import RaftTracing

/// Encodes and decodes envelopes, for every transport. The page "Wire format" of RaftTransportUnix describes the bytes;
/// a frame around them, with length and checksum, is the transport's.
package enum MessageCodec {
    /// The size of the largest message in bytes, the same for all members: the largest command or request that any
    /// configuration allows, plus space for the other fields (rule N5).
    package static let maximumMessageBytes = (1 << 28) + (64 << 10)
    /// Bytes of the largest envelope without the entries, snapshot, report, nodes or addresses that it carries.
    package static let maximumHeadBytes = 160
    /// The size of the largest report in bytes.
    package static let maximumReportBytes = 256 << 10
    /// The maximum size of the reason for a rejection.
    private static let maximumReasonBytes = 4096
    /// The flag in a message's kind that says that a trace context follows.
    private static let traced: UInt8 = 0x80

    /// Returns an upper bound for the size of `envelope` in bytes, entries included.
    package static func maximumSize(of envelope: Envelope) -> Int {
        maximumHeadSize(of: envelope) + (envelope.message.entries?.byteCount ?? 0)
    }

    private static func maximumHeadSize(of envelope: Envelope) -> Int {
        switch envelope.message {
        case .installSnapshot(let message): maximumHeadBytes + message.snapshot.encoded().count + message.bytes.count
        case .report(let bytes): maximumHeadBytes + bytes.count
        case .advertisement(let message): message.addresses.reduce(maximumHeadBytes) { $0 + 4 + $1.utf8.count }
        case .commandsRejected(let message): maximumHeadBytes + message.reason.utf8.count
        case .standing(let report): maximumHeadBytes + report.maximumSize
        case .formationAnswer: maximumHeadBytes + 40
        case .forwardedCommands(let message): maximumHeadBytes + 4 * message.diskBytes.count
        default: maximumHeadBytes
        }
    }

    /// Returns the encoded envelope without its entries, and the entries, whose bytes follow it.
    package static func encode(_ envelope: Envelope) -> (head: [UInt8], entries: EntryBatch) {
        let head = [UInt8](unsafeUninitializedCapacity: maximumHeadSize(of: envelope)) { memory, count in
            var writer = RawByteWriter(UnsafeMutableRawBufferPointer(memory))
            writeHead(of: envelope, to: &writer)
            count = writer.count
        }
        return (head, envelope.message.entries ?? .empty)
    }

    /// Writes the envelope with its entries. The entries are copied only here.
    package static func write(_ envelope: Envelope, to writer: inout RawByteWriter) {
        writeHead(of: envelope, to: &writer)
        envelope.message.entries?.withUnsafeBytes { writer.write($0) }
    }

    private static func writeHead(of envelope: Envelope, to writer: inout RawByteWriter) {
        writer.write(groupNumber)
        writer.write(envelope.from.id.rawValue)
        writer.write(envelope.from.incarnation.rawValue)
        writer.write(envelope.to.id.rawValue)
        writer.write(envelope.to.incarnation.rawValue)
        func begin(_ kind: UInt8) {
            writer.write(envelope.trace == nil ? kind : kind | traced)
            if let trace = envelope.trace { writer.write(trace) }
        }
        switch envelope.message {
        case .voteRequest(let message):
            begin(1)
            writer.write(message.term.rawValue)
            writer.write(message.round)
            writer.write(message.isPreVote)
            writer.write(message.last)
            writer.write(message.transferredFrom.rawValue)
        case .voteReply(let message):
            begin(2)
            writer.write(message.term.rawValue)
            writer.write(message.askedTerm.rawValue)
            writer.write(message.round)
            writer.write(message.isPreVote)
            writer.write(UInt8(message.isGranted ? 1 : message.lacksCommittedEntries ? 2 : 0))
        case .appendEntries(let message):
            begin(3)
            writer.write(message.term.rawValue)
            writer.write(message.attempt)
            writer.write(message.sequence)
            writer.write(message.previous)
            writer.write(message.leaderCommit.rawValue)
            writer.write(UInt32(message.entries.count))
        case .appendReply(let message):
            begin(4)
            writer.write(message.term.rawValue)
            writer.write(message.attempt)
            writer.write(message.sequence)
            switch message.outcome {
            case .matched(let index):
                writer.writeFlags(false, message.isDiskFull)
                writer.write(LogID(term: .zero, index: index))
            case .conflict(let hint):
                writer.writeFlags(true, message.isDiskFull)
                writer.write(hint)
            }
            writer.write(message.promise)
        case .heartbeat(let message):
            begin(5)
            writer.write(message.term.rawValue)
            writer.write(message.attempt)
            writer.write(message.previous)
            writer.write(message.leaderCommit.rawValue)
            writer.write(message.round)
            if message.obstacle != nil || message.time != nil { writer.write(message.obstacle?.rawValue ?? 0) }
            if let time = message.time { writer.write(time) }
        case .heartbeatReply(let message):
            begin(6)
            writer.write(message.term.rawValue)
            writer.write(message.attempt)
            writer.write(message.round)
            let hasSpace = message.availableKibibytes != .max
            writer.writeFlags(message.hasMatch, message.fitness.usesAutopilot, third: hasSpace)
            writer.write(message.faults.rawValue)
            writer.write(message.accepted.rawValue)
            writer.write(message.matched.rawValue)
            writer.write(message.promise)
            let fitness = message.fitness
            writer.write(fitness.priority)
            writer.writeFlags(
                fitness.isStopping, fitness.hasSlowDisk, third: fitness.isDelayed, fourth: fitness.isLowOnSpace,
                fifth: fitness.hasOutgrownDisk)
            writer.writeFlags(
                fitness.stores, fitness.serves, third: fitness.runsOtherRelease, fourth: fitness.isHung,
                fifth: fitness.isOnProbation)
            writer.write(fitness.writeMicroseconds)
            writer.write(fitness.dialledVoters)
            if hasSpace {
                writer.write(message.availableKibibytes)
                writer.write(message.entriesSinceMeasurement)
            }
            switch message.request {
            case .endSwitch(let index):
                writer.write(UInt8(1))
                writer.write(index.rawValue)
            case .snapshot(let index):
                writer.write(UInt8(2))
                writer.write(index.rawValue)
            case nil: break
            }
        case .formationQuery(let message):
            begin(7)
            writer.write(message.nonce)
        case .formationAnswer(let message):
            begin(8)
            writer.write(message.nonce)
            writer.write(message.cluster?.high ?? 0)
            writer.write(message.cluster?.low ?? 0)
            writer.writeFlags(message.isListening, message.survivor != nil)
            if let survivor = message.survivor {
                writer.write(survivor.member.id.rawValue)
                writer.write(survivor.member.incarnation.rawValue)
                writer.write(survivor.cluster.high)
                writer.write(survivor.cluster.low)
            }
            writer.write(message.versions)
            let name = [UInt8](message.versions.name.utf8.prefix(MembershipCodec.maximumNameBytes))
            if !name.isEmpty {
                writer.write(UInt16(name.count))
                writer.write(name)
            }
        case .adopt(let message):
            begin(9)
            writer.write(message.cluster.high)
            writer.write(message.cluster.low)
        case .outdatedIncarnation(let message):
            begin(17)
            writer.write(message.highest.rawValue)
            writer.write(message.answers)
            writer.write(message.acknowledged.rawValue)
        case .timeoutNow(let message):
            begin(10)
            writer.write(message.term.rawValue)
            writer.write(message.last)
            writer.write(message.isChosen)
        case .removed(let message):
            begin(11)
            writer.write(message.configuration)
            writer.write(message.answers)
        case .logCorrupt(let message):
            begin(16)
            writer.write(message.term.rawValue)
            writer.write(message.attempt)
            writer.write(message.intact)
            writer.write(message.lostSnapshot.rawValue)
        case .installSnapshot(let message):
            begin(12)
            writer.write(message.term.rawValue)
            writer.write(message.attempt)
            writer.write(message.offset)
            writer.writeBlock(message.snapshot.encoded())
            writer.writeBlock(message.bytes)
        case .installSnapshotReply(let message):
            begin(13)
            writer.write(message.term.rawValue)
            writer.write(message.attempt)
            writer.write(message.snapshot.last)
            writer.write(message.snapshot.size)
            writer.write(message.snapshot.checksum)
            switch message.outcome {
            case .wants(let offset):
                writer.write(UInt8(0))
                writer.write(offset)
            case .installed(let index):
                writer.write(UInt8(1))
                writer.write(index.rawValue)
            case .lacksSpace(let bytes):
                writer.write(UInt8(2))
                writer.write(bytes)
            }
        case .readIndex(let message):
            begin(14)
            writer.write(message.term.rawValue)
            writer.write(message.start)
            writer.write(message.number)
            writer.write(message.asked.rawValue)
        case .readIndexReply(let message):
            begin(15)
            writer.write(message.term.rawValue)
            writer.write(message.start)
            writer.write(message.number)
            writer.write(message.asked.rawValue)
            writer.write(message.index != nil)
            writer.write(message.index?.rawValue ?? 0)
        case .forwardedCommands(let message):
            begin(18)
            writer.write(message.term.rawValue)
            writer.write(message.rejectedThrough)
            writer.write(message.after)
            writer.write(message.executable)
            writer.write(UInt32(message.diskBytes.count))
            for bytes in message.diskBytes { writer.write(bytes) }
            writer.write(UInt32(message.entries.count))
        case .commandsRejected(let message):
            begin(21)
            writer.write(message.term.rawValue)
            writer.write(message.start)
            writer.write(message.after)
            writer.write(message.through)
            writer.write(message.code.rawValue)
            // A scalar has at most four bytes.
            writer.writeBlock([UInt8](String(message.reason.unicodeScalars.prefix(maximumReasonBytes / 4)).utf8))
        case .standing(let report):
            begin(22)
            report.write(to: &writer)
        case .report(let bytes):
            begin(19)
            writer.writeBlock(bytes)
        case .advertisement(let message):
            begin(20)
            writer.write(message.node.rawValue)
            writer.write(message.directory)
            writer.write(UInt8(clamping: message.addresses.count))
            for address in message.addresses.prefix(255) { writer.writeBlock([UInt8](address.utf8)) }
        }
    }

    /// Decodes one envelope from exactly `bytes`, and verifies every entry in it.
    /// - Throws: `WireError`, or `FutureMessage` if a newer release wrote an entry or a snapshot (rule L13).
    package static func decode(_ bytes: UnsafeRawBufferPointer) throws -> Envelope {
        var reader = ByteReader(bytes)
        try reader.readGroupNumber()
        let from = Member(id: NodeID(try reader.read()), incarnation: Incarnation(try reader.read()))
        let to = Member(id: NodeID(try reader.read()), incarnation: Incarnation(try reader.read()))
        let kind: UInt8 = try reader.read()
        let trace = kind & traced == 0 ? nil : try reader.readTrace()
        let message = try decodeMessage(kind & ~traced, &reader)
        try reader.finish()
        return Envelope(from: from, to: to, message: message, trace: trace)
    }

    private static func decodeMessage(_ kind: UInt8, _ reader: inout ByteReader) throws -> Message {
        func readTerm(_ reader: inout ByteReader) throws(WireError) -> Term { Term(try reader.readBounded()) }
        func readIndex(_ reader: inout ByteReader) throws(WireError) -> LogIndex {
            LogIndex(try reader.readBounded())
        }
        func readID(_ reader: inout ByteReader) throws(WireError) -> LogID {
            LogID(term: try readTerm(&reader), index: try readIndex(&reader))
        }
        func readCluster(_ reader: inout ByteReader) throws(WireError) -> ClusterID? {
            let cluster = ClusterID(high: try reader.read(), low: try reader.read())
            return cluster.high == 0 && cluster.low == 0 ? nil : cluster
        }
        func readFitness(_ reader: inout ByteReader) throws(WireError) -> Fitness {
            var fitness = Fitness(priority: try reader.read())
            guard fitness.priority <= 10 else { throw .outOfBounds(reader.offset - 1) }
            let flags = try reader.readFiveFlags()
            (fitness.isStopping, fitness.hasSlowDisk, fitness.isDelayed) = (flags.0, flags.1, flags.2)
            (fitness.isLowOnSpace, fitness.hasOutgrownDisk) = (flags.3, flags.4)
            (fitness.stores, fitness.serves, fitness.runsOtherRelease, fitness.isHung, fitness.isOnProbation) =
                try reader.readFiveFlags()
            fitness.writeMicroseconds = try reader.read()
            fitness.dialledVoters = try reader.read()
            return fitness
        }
        func readRequest(_ reader: inout ByteReader) throws(WireError) -> MemberRequest? {
            guard reader.remaining > 0 else { return nil }
            switch try reader.read(UInt8.self) {
            case 1: return .endSwitch(try readIndex(&reader))
            case 2: return .snapshot(through: try readIndex(&reader))
            default: throw .outOfBounds(reader.offset - 1)
            }
        }
        switch kind {
        case 1:
            return .voteRequest(
                VoteRequest(
                    term: try readTerm(&reader), round: try reader.read(), isPreVote: try reader.readBool(),
                    last: try readID(&reader), transferredFrom: try readTerm(&reader)))
        case 2:
            var reply = VoteReply(
                term: try readTerm(&reader), askedTerm: try readTerm(&reader), round: try reader.read(),
                isPreVote: try reader.readBool(), isGranted: false)
            switch try reader.read(UInt8.self) {
            case 0: break
            case 1: reply.isGranted = true
            case 2: reply.lacksCommittedEntries = true
            default: throw WireError.outOfBounds(reader.offset - 1)
            }
            return .voteReply(reply)
        case 3:
            let term = try readTerm(&reader)
            let attempt: UInt32 = try reader.read()
            let sequence: UInt64 = try reader.read()
            let previous = try readID(&reader)
            let commit = try readIndex(&reader)
            let count = Int(try reader.read(UInt32.self))
            let raw = try reader.readRaw(reader.remaining)
            let entries: EntryBatch
            do {
                entries =
                    count == 0 && raw.isEmpty
                    ? .empty
                    : try EntryBatch(verifying: [UInt8](raw), firstIndex: previous.index.next, count: count)
            } catch {
                if error.code == .tooNew { throw FutureMessage(term: term, reason: "\(error)") }
                throw WireError.badEntry(error)
            }
            return .appendEntries(
                AppendEntries(
                    term: term, attempt: attempt, sequence: sequence, previous: previous, leaderCommit: commit,
                    entries: entries))
        case 4:
            let term = try readTerm(&reader)
            let attempt: UInt32 = try reader.read()
            let sequence: UInt64 = try reader.read()
            let (isConflict, isDiskFull, _, _) = try reader.readFlags(count: 2)
            let id = try readID(&reader)
            return .appendReply(
                AppendReply(
                    term: term, attempt: attempt, sequence: sequence,
                    outcome: isConflict ? .conflict(hint: id) : .matched(id.index),
                    promise: try reader.readBounded(), isDiskFull: isDiskFull))
        case 5:
            var heartbeat = Heartbeat(
                term: try readTerm(&reader), attempt: try reader.read(), previous: try readID(&reader),
                leaderCommit: try readIndex(&reader), round: try reader.read())
            if reader.remaining > 0 {
                let obstacle: UInt8 = try reader.read()
                heartbeat.obstacle = ForwardingObstacle(rawValue: obstacle)
                guard heartbeat.obstacle != nil || obstacle == 0 && reader.remaining > 0 else {
                    throw WireError.outOfBounds(reader.offset - 1)
                }
                if reader.remaining > 0 { heartbeat.time = try reader.readBounded() }
            }
            return .heartbeat(heartbeat)
        case 6:
            let term = try readTerm(&reader)
            let attempt: UInt32 = try reader.read()
            let round: UInt64 = try reader.read()
            let (hasMatch, usesAutopilot, hasSpace, _) = try reader.readFlags(count: 3)
            let faults = MemberFaults(rawValue: try reader.read())
            guard faults.isSubset(of: .all) else { throw WireError.outOfBounds(reader.offset - 1) }
            var reply = HeartbeatReply(
                term: term, attempt: attempt, round: round, hasMatch: hasMatch, accepted: try readIndex(&reader),
                matched: try readIndex(&reader), promise: try reader.readBounded(), faults: faults,
                fitness: try readFitness(&reader))
            reply.fitness.usesAutopilot = usesAutopilot
            if hasSpace {
                reply.availableKibibytes = try reader.read()
                guard reply.availableKibibytes != .max else { throw WireError.outOfBounds(reader.offset - 4) }
                reply.entriesSinceMeasurement = try reader.read()
            }
            reply.request = try readRequest(&reader)
            return .heartbeatReply(reply)
        case 7:
            return .formationQuery(FormationQuery(nonce: try reader.read()))
        case 8:
            var answer = FormationAnswer(nonce: try reader.read(), cluster: try readCluster(&reader))
            let flags: UInt8 = try reader.read()
            guard flags & ~3 == 0 else { throw WireError.outOfBounds(reader.offset - 1) }
            answer.isListening = flags & 1 != 0
            if flags & 2 != 0 {
                let member = Member(id: NodeID(try reader.read()), incarnation: Incarnation(try reader.read()))
                guard let cluster = try readCluster(&reader) else { throw WireError.outOfBounds(reader.offset - 16) }
                answer.survivor = Namesake(member: member, cluster: cluster)
            }
            answer.versions = try reader.readVersions()
            answer.versions.name = try reader.readMachineName()
            return .formationAnswer(answer)
        case 9:
            guard let cluster = try readCluster(&reader) else { throw WireError.outOfBounds(reader.offset - 16) }
            return .adopt(Adopt(cluster: cluster))
        case 10:
            return .timeoutNow(
                TimeoutNow(term: try readTerm(&reader), last: try readID(&reader), isChosen: try reader.readBool()))
        case 11:
            return .removed(Removed(configuration: try readID(&reader), answers: try reader.read()))
        case 12:
            let term = try readTerm(&reader)
            let attempt: UInt32 = try reader.read()
            let offset = try reader.readBounded()
            let header = try reader.readRaw(Int(try reader.read(UInt32.self)))
            let snapshot: Snapshot
            do {
                snapshot = try Snapshot(decoding: header)
            } catch {
                if error.code == .tooNew { throw FutureMessage(term: term, reason: "\(error)") }
                throw WireError(description: "has an invalid snapshot: \(error)")
            }
            let bytes = [UInt8](try reader.readRaw(Int(try reader.read(UInt32.self))))
            guard offset <= snapshot.size, UInt64(bytes.count) <= snapshot.size - offset else {
                throw WireError(description: "has bytes past the end of the snapshot")
            }
            return .installSnapshot(
                InstallSnapshot(term: term, attempt: attempt, snapshot: snapshot, offset: offset, bytes: bytes))
        case 13:
            let term = try readTerm(&reader)
            let attempt: UInt32 = try reader.read()
            let last = try readID(&reader)
            let id = SnapshotID(last: last, size: try reader.readBounded(), checksum: try reader.read())
            let outcome: InstallSnapshotReply.Outcome
            switch try reader.read(UInt8.self) {
            case 0: outcome = .wants(try reader.readBounded())
            case 1: outcome = .installed(LogIndex(try reader.readBounded()))
            case 2: outcome = .lacksSpace(try reader.readBounded())
            default: throw WireError.outOfBounds(reader.offset - 1)
            }
            return .installSnapshotReply(
                InstallSnapshotReply(term: term, attempt: attempt, snapshot: id, outcome: outcome))
        case 14:
            return .readIndex(
                ReadIndex(
                    term: try readTerm(&reader), start: try reader.read(), number: try reader.read(),
                    asked: Instant(nanoseconds: try reader.read())))
        case 15:
            let term = try readTerm(&reader)
            let start: UInt64 = try reader.read()
            let number: UInt64 = try reader.read()
            let asked = Instant(nanoseconds: try reader.read())
            let leads = try reader.readBool()
            let index = try readIndex(&reader)
            return .readIndexReply(
                ReadIndexReply(term: term, start: start, number: number, asked: asked, index: leads ? index : nil))
        case 16:
            return .logCorrupt(
                LogCorrupt(
                    term: try readTerm(&reader), attempt: try reader.read(), intact: try readID(&reader),
                    lostSnapshot: try readIndex(&reader)))
        case 17:
            return .outdatedIncarnation(
                OutdatedIncarnation(
                    highest: Incarnation(try reader.readBounded()), answers: try reader.read(),
                    acknowledged: try readIndex(&reader)))
        case 18:
            let term = try readTerm(&reader)
            let rejectedThrough = try reader.readBounded()
            let after = try reader.readBounded()
            let executable = try reader.read(UInt32.self)
            var diskBytes: [UInt32] = []
            for _ in 0..<(try reader.read(UInt32.self)) { diskBytes.append(try reader.read()) }
            let count = Int(try reader.read(UInt32.self))
            guard diskBytes.isEmpty || diskBytes.count == count else { throw WireError.outOfBounds(reader.offset - 4) }
            let raw = try reader.readRaw(reader.remaining)
            do {
                return .forwardedCommands(
                    ForwardedCommands(
                        term: term, rejectedThrough: rejectedThrough, after: after, executable: executable,
                        diskBytes: diskBytes,
                        entries: try EntryBatch(verifying: [UInt8](raw), firstIndex: 1, count: count)))
            } catch {
                if error.code == .tooNew { throw FutureMessage(term: .zero, reason: "\(error)") }
                throw WireError.badEntry(error)
            }
        case 19:
            return .report(try reader.readBlock(limit: maximumReportBytes))
        case 20:
            var message = Advertisement(node: NodeID(try reader.read()), directory: try reader.read(), addresses: [])
            for _ in 0..<(try reader.read(UInt8.self)) {
                let bytes = try reader.readBlock(limit: 1024)
                guard let address = String(validating: bytes, as: UTF8.self), message.addresses.count < 16 else {
                    throw WireError.outOfBounds(reader.offset - bytes.count)
                }
                message.addresses.append(address)
            }
            return .advertisement(message)
        case 21:
            var message = CommandsRejected(
                term: try readTerm(&reader), start: try reader.readBounded(), after: try reader.readBounded(),
                through: try reader.readBounded(), code: RaftError.Code(rawValue: try reader.read()), reason: "")
            let bytes = try reader.readBlock(limit: maximumReasonBytes)
            guard let reason = String(validating: bytes, as: UTF8.self) else {
                throw WireError.outOfBounds(reader.offset - bytes.count)
            }
            message.reason = reason
            return .commandsRejected(message)
        case 22:
            return .standing(try StandingReport.read(from: &reader))
        default:
            throw WireError.unknownKind(kind)
        }
    }
}
