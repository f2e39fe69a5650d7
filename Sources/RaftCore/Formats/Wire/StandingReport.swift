package import RaftMembership

/// A member's periodic report of its standing to one peer (rule H1). It is not input for the engine.
package struct StandingReport: Hashable, Sendable {
    /// A moment in one process.
    package struct Stamp: Hashable, Sendable {
        /// The `MemberRun.start` of the process; zero for none.
        package var start: UInt64 = 0
        package var time = Instant.origin
    }

    /// The part of a report that only a leader sends.
    package struct Leading: Hashable, Sendable {
        package var term: Term
        /// The last entry that the receiver should store.
        package var lastIndex: LogIndex
        /// The last entry that the receiver should apply.
        package var commitIndex: LogIndex
        package var assessment: Assessment
        /// Whether the receiver should wait for a handover of votes before it shuts down (rule M15).
        package var offersHandover = false
    }

    package var sent: Stamp
    /// The stamp of the last report from the receiver. It proves both directions of the link, and dates this report by
    /// the receiver's own clock, however long it was in flight.
    package var echo = Stamp()
    /// The nanoseconds since the echoed report arrived. The rest of the echo's age is the round trip.
    package var echoDelay: UInt64 = 0
    package var standing: Standing
    /// The last entry that the sender has applied. It shows the progress of a learner that does not serve yet.
    package var appliedIndex = LogIndex.zero
    package var leading: Leading?
}

// The page "Wire format" of RaftTransportUnix describes the bytes.
extension StandingReport {
    /// The values of `Assessment.canLoseZone`, in the order of their codes.
    private static let zoneTolerances: [Bool?] = [nil, false, true]

    /// An upper bound for the encoded size in bytes.
    var maximumSize: Int {
        let assessment = leading?.assessment ?? Assessment()
        func size(of standing: Standing) -> Int { 13 + 8 * standing.reaches.count + (standing.zone?.utf8.count ?? 0) }
        let fixed = 86 + size(of: standing) + 8 * assessment.unlinked.count
        return assessment.standings.reduce(fixed) { $0 + size(of: $1) }
    }

    func write(to writer: inout RawByteWriter) {
        func write(nodes: [NodeID]) {
            writer.write(UInt16(nodes.count))
            for node in nodes {
                writer.write(node.rawValue)
            }
        }
        func write(standing: Standing) {
            writer.write(standing.node.rawValue)
            writer.writeFlags(standing.stores, standing.serves)
            write(nodes: standing.reaches)
            let zone = Array((standing.zone ?? "").utf8)
            writer.write(UInt16(zone.count))
            writer.write(zone)
        }
        for stamp in [sent, echo] {
            writer.write(stamp.start)
            writer.write(stamp.time.rawValue)
        }
        writer.write(echoDelay)
        write(standing: standing)
        writer.write(appliedIndex.rawValue)
        writer.write(leading != nil)
        guard let leading else { return }
        writer.write(leading.term.rawValue)
        writer.write(leading.lastIndex.rawValue)
        writer.write(leading.commitIndex.rawValue)
        writer.writeFlags(leading.assessment.isWritable, leading.assessment.isHealthy, third: leading.offersHandover)
        writer.write(UInt16(leading.assessment.canLose))
        writer.write(UInt8(Self.zoneTolerances.firstIndex(of: leading.assessment.canLoseZone) ?? 0))
        write(nodes: leading.assessment.unlinked)
        writer.write(UInt16(leading.assessment.standings.count))
        for standing in leading.assessment.standings {
            write(standing: standing)
        }
    }

    static func read(from reader: inout ByteReader) throws -> Self {
        func readCount() throws -> Int {
            let count = Int(try reader.read(UInt16.self))
            guard count <= Membership.maximumMembers else { throw WireError.outOfBounds(reader.offset - 2) }
            return count
        }
        func readNodes() throws -> [NodeID] { try (0..<readCount()).map { _ in NodeID(try reader.read()) } }
        func readStamp() throws -> Stamp {
            Stamp(start: try reader.read(), time: Instant(nanoseconds: try reader.read()))
        }
        func readStanding() throws -> Standing {
            let node = NodeID(try reader.read())
            let (stores, serves, _, _) = try reader.readFlags(count: 2)
            let reaches = try readNodes()
            let zone = try reader.readString()
            guard zone.utf8.count <= Standing.maximumZoneBytes else { throw WireError.outOfBounds(reader.offset - 1) }
            return Standing(of: node, stores: stores, serves: serves, reaches: reaches, zone: zone.isEmpty ? nil : zone)
        }
        var report = Self(
            sent: try readStamp(), echo: try readStamp(), echoDelay: try reader.read(), standing: try readStanding(),
            appliedIndex: LogIndex(try reader.readBounded()))
        guard try reader.readBool() else { return report }
        var leading = Leading(
            term: Term(try reader.readBounded()), lastIndex: LogIndex(try reader.readBounded()),
            commitIndex: LogIndex(try reader.readBounded()), assessment: Assessment())
        let (isWritable, isHealthy, offersHandover, _) = try reader.readFlags(count: 3)
        leading.offersHandover = offersHandover
        leading.assessment.isWritable = isWritable
        leading.assessment.isHealthy = isHealthy
        leading.assessment.canLose = try readCount()
        leading.assessment.canLoseZone = zoneTolerances[Int(try reader.readByte(below: 3))]
        leading.assessment.unlinked = try readNodes()
        leading.assessment.standings = try (0..<readCount()).map { _ in try readStanding() }
        report.leading = leading
        return report
    }
}
