import RaftMembership
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

/// Tests the content of the mark, and the losses that it finds (rule M10).
@Suite("A node's mark")
struct NodeMarkTests {
    static let member = Member(id: 1, incarnation: 10)
    static let cluster = ClusterID(high: 0x0102_0304_0506_0708, low: 0x090A_0B0C_0D0E_0F10)
    static let mark = NodeMark(
        cluster: cluster, member: member, startCounter: 2, term: 3, votedFor: Member(id: 2, incarnation: 11),
        last: LogID(term: 3, index: 4))

    @Test("The mark has the documented bytes")
    func golden() throws {
        let bytes = Self.mark.encoded()
        #expect(
            Samples.hex(bytes) == "53524d4b" + "01000000" + "87c355ca" + "00000000"
                + "0807060504030201" + "100f0e0d0c0b0a09" + "0100000000000000" + "0a00000000000000"
                + "0200000000000000" + "0300000000000000" + "0200000000000000" + "0b00000000000000"
                + "0300000000000000" + "0400000000000000")
        #expect(try bytes.withUnsafeBytes { try NodeMark(decoding: $0) } == Self.mark)
        let bare = NodeMark(member: Self.member)
        #expect(try bare.encoded().withUnsafeBytes { try NodeMark(decoding: $0) } == bare)
    }

    @Test("A changed, short or long mark is corrupt; one of a later version is not (N2, L13)")
    func hostile() throws {
        let bytes = Self.mark.encoded()
        func code(_ bytes: [UInt8]) -> StorageError.Code? {
            do {
                _ = try bytes.withUnsafeBytes { try NodeMark(decoding: $0) }
                return nil
            } catch {
                return (error as? StorageError)?.code
            }
        }
        for position in bytes.indices {
            var changed = bytes
            changed[position] ^= 0x40
            #expect(code(changed) == .corrupt, "byte \(position)")
        }
        for count in 0..<bytes.count { #expect(code(Array(bytes[..<count])) == .corrupt, "\(count) bytes") }
        #expect(code(bytes + [0]) == .corrupt)
        // A mark of a later version, with more fields and a valid checksum.
        var later = bytes + [1, 2, 3]
        later[4] = 2
        let sum = checksum(later)
        for (offset, byte) in withUnsafeBytes(of: sum.littleEndian, { Array($0) }).enumerated() {
            later[8 + offset] = byte
        }
        #expect(code(later) == .tooNew)
    }

    private func checksum(_ bytes: [UInt8]) -> UInt32 {
        var crc: UInt32 = 0xFFFF_FFFF
        for byte in bytes[..<8] + bytes[12...] {
            crc ^= UInt32(byte)
            for _ in 0..<8 { crc = (crc >> 1) ^ (crc & 1 == 1 ? 0x82F6_3B78 : 0) }
        }
        return crc ^ 0xFFFF_FFFF
    }

    // MARK: Comparison

    struct Case: CustomTestStringConvertible, Sendable {
        var testDescription: String
        var change: @Sendable (inout HardState) -> Void = { _ in }
        /// The terms of the entries after the base.
        var log: [Term] = [1, 2, 3, 3]
        var base = LogID.zero
        /// The expected message; nil if no data was lost.
        var says: String?
    }

    static let cases: [Case] = [
        Case(testDescription: "the marked state"),
        Case(
            testDescription: "a later state",
            change: {
                $0.startCounter = 9
                $0.term = 8
                $0.votedFor = nil
            }, log: [1, 2, 3, 3, 5, 8]),
        Case(testDescription: "a commit hint, which is not in the mark", change: { $0.commitHint = 1 }),
        Case(
            testDescription: "an earlier start", change: { $0.startCounter = 1 },
            says: "it counts 1 starts, this node had 2"),
        Case(testDescription: "an earlier term", change: { $0.term = 2 }, log: [1, 2], says: "it ends in term 2"),
        Case(testDescription: "no vote", change: { $0.votedFor = nil }, says: "lacks the vote for node 2 in term 3"),
        Case(
            testDescription: "another vote", change: { $0.votedFor = Member(id: 3, incarnation: 12) },
            says: "lacks the vote for node 2 in term 3"),
        Case(testDescription: "a shorter log", log: [1, 2, 3], says: "its log ends at 3@3, but entry 4@3 was durable"),
        Case(testDescription: "another entry there", log: [1, 2, 2, 2, 2, 2], says: "entry 4@3 was durable"),
        Case(testDescription: "the entry under a snapshot", log: [3], base: LogID(term: 3, index: 7)),
        Case(testDescription: "the entry at the end of a snapshot", log: [], base: LogID(term: 3, index: 4)),
        Case(testDescription: "a snapshot below the entry", log: [], base: LogID(term: 3, index: 3), says: "entry 4@3"),
        Case(testDescription: "no cluster", change: { $0.cluster = nil }, says: "it belongs to no cluster"),
        Case(
            testDescription: "another cluster", change: { $0.cluster = ClusterID(high: 1, low: 2) },
            says: "belongs to cluster"),
        Case(
            testDescription: "another incarnation", change: { $0.member.incarnation = 9 },
            says: "incarnation 9, but this node last ran as incarnation a"),
    ]

    @Test("The data is compared with the mark, and the error says what is missing (M10)", arguments: cases)
    func comparison(_ example: Case) {
        var hard = HardState(
            cluster: Self.cluster, member: Self.member, startCounter: 2, term: 3, votedFor: Self.mark.votedFor)
        example.change(&hard)
        var terms = TermRuns(base: example.base)
        for term in example.log { terms.append(LogID(term: term, index: terms.last.index.next)) }
        let error = Self.mark.rejection(of: RecoveredLog(hardState: hard, terms: terms), of: 1, location: "/d/1.mark")
        #expect((error != nil) == (example.says != nil))
        guard let says = example.says else { return }
        #expect(error?.code == .amnesiac)
        let message = error?.message ?? ""
        #expect(message.contains(says), "\(message)")
        #expect(message.contains("/d/1.mark") && message.contains("put back") && !message.contains("\n"))
    }

    @Test("Emptied data is detected, and the error says how to start as a new node (M10)")
    func emptied() {
        let pristine = RecoveredLog()
        let error = Self.mark.rejection(of: pristine, of: 1, location: "/d/1.mark", data: "/d/1")
        #expect(error?.code == .amnesiac)
        #expect(error?.message.contains("the data directory is empty, but this node has run before") == true)
        #expect(error?.message.contains("check that its disk is mounted; only if that cluster is abandoned") == true)
        #expect(error?.message.contains("move away both /d/1 and /d/1.mark to start as a new node") == true)
    }

    @Test("A node that had joined no cluster starts as a new one on emptied data (M10)")
    func emptiedBeforeJoining() {
        let mark = NodeMark(member: Self.member, startCounter: 2)
        #expect(mark.rejection(of: RecoveredLog(), of: 1, location: "m") == nil)
        // That start may crash between the writes of its data and of its mark.
        let hard = HardState(member: Member(id: 1, incarnation: 1), startCounter: 1)
        #expect(mark.rejection(of: RecoveredLog(hardState: hard), of: 1, location: "m") == nil)
    }

    @Test("The mark of another node is refused")
    func foreign() {
        #expect(Self.mark.rejection(of: RecoveredLog(), of: 2, location: "m")?.code == .foreign)
        // The storage reports data that belongs to another node.
        let hard = HardState(member: Member(id: 2, incarnation: 1), startCounter: 9, term: 9)
        #expect(Self.mark.rejection(of: RecoveredLog(hardState: hard), of: 1, location: "m") == nil)
    }
}
