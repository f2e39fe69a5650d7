import RaftMembership
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

@Suite("Extensions of entries match their documentation (W4, W6, L13)")
struct EntryExtensionsTests {
    static let call = SessionCall(
        session: SessionID(index: 0x0102, nonce: 0x0A0B), serial: 7, lowestUnanswered: 5)

    private func read(_ bytes: [UInt8]) throws -> EntryExtensions {
        try bytes.withUnsafeBytes { try EntryExtensions($0) }
    }

    private func entry(_ kind: EntryKind, extensions: [UInt8], payload: [UInt8] = [1], term: Term = 2) -> EntryBatch {
        var builder = EntryBatchBuilder(firstIndex: 2)
        builder.append(kind, term: term, extensions: extensions, payload: payload)
        return builder.finish()
    }

    @Test("A session call and the leader's time have the documented bytes, and are read back")
    func bytes() throws {
        let extensions = EntryExtensions(call: Self.call, leaderTime: 9)
        let bytes = extensions.encode()
        #expect(
            bytes == [0x81, 32, 0, 2, 1, 0, 0, 0, 0, 0, 0, 0x0B, 0x0A, 0, 0, 0, 0, 0, 0]
                + [7, 0, 0, 0, 0, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0, 0x82, 8, 0, 9, 0, 0, 0, 0, 0, 0, 0])
        #expect(try read(bytes) == extensions)
        let batch = entry(.command, extensions: bytes, payload: [3, 4])
        #expect(!batch.isPlain && batch.extensions(at: 0) == extensions)
        #expect(batch.withPayload(at: 0) { Array($0) } == [3, 4])
        let again = try EntryBatch(
            verifying: batch.withUnsafeBytes { Array($0) }, firstIndex: 2, count: 1)
        #expect(again == batch && !again.isPlain)
        #expect(entry(.command, extensions: []).isPlain)
    }

    @Test("A forwarded call has the documented bytes, and is read back (W6)")
    func forwarded() throws {
        let run = MemberRun(member: Member(id: 3, incarnation: 0x0102), start: 4)
        let bytes = EntryExtensions(forwarded: ForwardedCall(run: run, serial: 7, lowestUnanswered: 5)).encode()
        #expect(
            bytes == [0x83, 40, 0, 3, 0, 0, 0, 0, 0, 0, 0, 2, 1, 0, 0, 0, 0, 0, 0, 4, 0, 0, 0, 0, 0, 0, 0]
                + [7, 0, 0, 0, 0, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0])
        #expect(try read(bytes).forwarded == ForwardedCall(run: run, serial: 7, lowestUnanswered: 5))
        for (start, serial, lowest) in [(0, 7, 5), (4, 7, 8), (4, 0, 0), (4, 1 << 62, 1)] as [(UInt64, UInt64, UInt64)]
        {
            var call = ForwardedCall(run: run, serial: serial, lowestUnanswered: lowest)
            call.run.start = start
            let error = #expect(throws: StorageError.self) { try read(EntryExtensions(forwarded: call).encode()) }
            #expect(error?.code == .tooNew)
        }
    }

    @Test("Unknown optional extensions are skipped; unknown required ones are refused as of a newer release (L13)")
    func unknown() throws {
        #expect(try read([0x01, 2, 0, 9, 9, 0x82, 8, 0, 1, 0, 0, 0, 0, 0, 0, 0]).leaderTime == 1)
        for bytes: [UInt8] in [
            [0x90, 0, 0], [0x82, 4, 0, 1, 1, 1, 1], [0x81], [0x01, 9, 0, 1],
            EntryExtensions(leaderTime: 1).encode() + EntryExtensions(leaderTime: 2).encode(),
            EntryExtensions(leaderTime: .max).encode(),
            EntryExtensions(call: SessionCall(session: Self.call.session, serial: 4, lowestUnanswered: 5)).encode(),
        ] {
            let error = #expect(throws: StorageError.self) { try read(bytes) }
            #expect(error?.code == .tooNew, "\(bytes)")
        }
    }

    @Test("Session entries have the documented bytes and are read back; unknown ones are of a newer release (L13)")
    func orders() throws {
        let limits = SessionTableTests.limits(timeout: 1_000_000, sessions: 2, results: 3, resultBytes: 4)
        let open = ControlCommand.open(nonce: 5, limits)
        #expect(
            open.encode() == [1, 5, 0, 0, 0, 0, 0, 0, 0, 0x40, 0x42, 0x0F, 0, 0, 0, 0, 0, 2, 0, 0, 0, 3, 0, 0, 0, 4]
                + [0, 0, 0])
        for order in [open, .close(Self.call.session), .digest, .retest, .reject(.diskFull, message: "full")] {
            #expect(try order.encode().withUnsafeBytes { try ControlCommand($0) } == order)
        }
        for bytes: [UInt8] in [[], [4], [3, 0], [6, 0], [6, 4], [1, 0], open.encode() + [0]] {
            #expect(throws: StorageError.self) { try bytes.withUnsafeBytes { try ControlCommand($0) } }
        }
    }

    @Test(
        "A follower that gets an extension of a newer release writes nothing and stops (L13)",
        arguments: [
            ([0x90, 0, 0], EntryKind.command, [1]), ([], .session, ControlCommand.close(call.session).encode()),
            (EntryExtensions(leaderTime: 1).encode(), .session, [9]),
        ] as [([UInt8], EntryKind, [UInt8])])
    func fenced(extensions: [UInt8], kind: EntryKind, payload: [UInt8]) throws {
        var follower = try TestEngine()
        let last = follower.engine.log.last
        var builder = EntryBatchBuilder(firstIndex: last.index.next)
        builder.append(kind, term: 2, extensions: extensions, payload: payload)
        let effects = follower.step(
            .received(
                Envelope(
                    from: TestEngine.member(2), to: follower.engine.member,
                    message: .appendEntries(
                        AppendEntries(
                            term: 2, attempt: 1, sequence: 1, previous: last, leaderCommit: 0,
                            entries: builder.finish())))))
        #expect(follower.engine.hasFailed)
        #expect(effects.writes.allSatisfy { $0.entries.isEmpty })
    }

    @Test("A node does not start if its log has such an entry (L13)")
    func recovery() {
        for batch in [
            entry(.command, extensions: [0x90, 0, 0]), entry(.session, extensions: [], payload: [9]),
        ] {
            var recovery = LogRecovery()
            let first = Samples.batch([2])
            let error = #expect(throws: StorageError.self) {
                try first.withUnsafeBytes { try recovery.visit($0) }
                try batch.withUnsafeBytes { try recovery.visit($0) }
            }
            #expect(error?.code == .tooNew)
        }
    }
}
