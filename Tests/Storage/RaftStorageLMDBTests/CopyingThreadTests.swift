import Glibc
import RaftCore
import RaftCrashRecorder
import RaftMembership
import TestHelpers
import Testing

@testable import RaftStorageLMDB
@testable import RaftTesting

/// The conformance suite needs the same system calls in each run, so there the committing thread copies. Here a thread
/// of its own does, as in a node, and its calls mix with those of the commits.
@Suite("Crashes and failures while a thread copies")
struct CopyingThreadTests {
    let place: TemporaryDirectory

    init() throws { place = try TemporaryDirectory() }

    private static func options() -> LMDBOptions {
        TemporaryDirectory.options {
            $0.writeAheadLogBytes = 1 << 16
        }
    }

    /// Returns the commit with this number, from 1 on. It replaces an entry, adds one, and may purge. Every tenth is
    /// too large for the write-ahead log.
    private static func batch(_ number: Int) -> StorageBatch {
        let index = LogIndex(UInt64(number))
        let term = Term(UInt64(number))
        return StorageBatch(
            truncateAfter: index.previous,
            entries: commands(index, 2, term: term, size: number % 10 == 0 ? 9000 : 2500),
            purgeThrough: number % 7 == 0
                ? LogID(term: Term(UInt64(number - 3)), index: LogIndex(UInt64(number - 3))) : nil,
            hardState: hardState(term))
    }

    /// Returns the number of the last commit that a start finds in `image`, or nil if it finds a part of one.
    private func lastCommit(in image: DirectoryImage) throws -> Int? {
        let other = try TemporaryDirectory()
        mkdir(other.path + "/node", 0o700)
        try image.write(to: other.data)
        let found = try other.recovered(Self.options())
        guard let term = found.hardState?.term else { return found.terms.last == .zero ? 0 : nil }
        let isWhole =
            found.corruption == nil && found.terms.last == LogID(term: term, index: LogIndex(term.rawValue + 1))
        return isWhole ? Int(term.rawValue) : nil
    }

    private struct Loss: Error {
        var crash: String
    }

    /// - Throws: `Loss` for the first crash that loses a commit.
    private func crashAtEachCall() throws {
        let storage = try place.open(Self.options())
        let before = try DirectoryImage(of: place.data, skipping: ["LOCK"])
        let inodes = before.inodes(in: place.data)
        let recording = try #require(CrashRecorder.systemCalls.start(place.data))
        // The number of calls when each commit had returned.
        var returned: [Int] = []
        for number in 1...(isProving ? 11 : 3) {
            try storage.commit([Self.batch(number)])
            returned.append(recording.calls().count)
        }
        storage.close()
        let states = CrashStates(before: before, inodes: inodes, calls: recording.calls())
        recording.stop()
        try states.requireCompleteness(in: place.data, ignoring: ["LOCK"])
        var found: [DirectoryImage: Int] = [:]
        func visit(_ state: CrashStates.State) throws {
            let last = try found[state.image] ?? lastCommit(in: state.image) ?? -1
            found[state.image] = last
            let acknowledged = returned.count { $0 <= state.count }
            guard last >= acknowledged else { throw Loss(crash: "\(state.crash), of \(states.calls)") }
        }
        var random = SeededRandom(seed: 1)
        try states.killed(visit)
        try states.powerLost(most: 3, using: &random, visit)
    }

    @Test("A kill or a power failure at any call of either thread loses nothing (D1, D9)", .disabled(if: isSanitized))
    func crashes() throws { try crashAtEachCall() }

    #if TestBuild
    @Test(
        "That test detects a copy that is not durable (D9)", .enabled(if: Mutation.hasSwitches),
        .disabled(if: isSanitized))
    func switches() async {
        let error = await #expect(throws: (any Error).self) {
            try await Mutation.commitWithoutMetaSync.during { try crashAtEachCall() }
        }
        // A start may also refuse the corrupt files.
        #expect(error is Loss || (error as? StorageError)?.code == .corrupt)
    }
    #endif

    @Test("An error or a full disk at a call of either thread loses nothing (D2, D4)", arguments: [false, true])
    func failures(isFull: Bool) throws {
        // A call of the copying thread may fail only after the last commit, so not every run has a refused one.
        var refusedRuns = 0
        for call in stride(from: 0, to: 16, by: isProving ? 1 : 3) {
            let place = try TemporaryDirectory()
            let storage = try place.open(Self.options())
            let recording = try #require(CrashRecorder.systemCalls.start(place.data))
            recording.fail(isFull ? .noSpace(after: call) : .once(after: call))
            var acknowledged = 0
            while acknowledged < 24, storageError({ try storage.commit([Self.batch(acknowledged + 1)]) }) == nil {
                acknowledged += 1
            }
            storage.close()
            recording.stop()
            let last = try lastCommit(in: DirectoryImage(of: place.data, skipping: ["LOCK"])) ?? -1
            #expect(last >= acknowledged, "call \(call)")
            if acknowledged < 24 { refusedRuns += 1 }
        }
        #expect(refusedRuns >= 3)
    }
}
