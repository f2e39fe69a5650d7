import Foundation
import RaftClient
import RaftCore
import RaftMembership
import RaftProcesses
import Testing

/// Builds, sends and installs one gibibyte of state while clients write. This takes minutes and 8 GiB of disk,
/// so it runs only with `make large`.
extension RealProcesses {
    @Suite(
        "Real processes with a large state",
        .enabled(if: ProcessInfo.processInfo.environment["RAFT_LARGE"] != nil))
    struct LargeStateTests {
        static let mebibyte = 1 << 20
        static let valueBytes = 64 << 10
        static let count = (1 << 30) / valueBytes

        @Test("A snapshot of 1 GiB is sent, interrupted, resumed and installed without an election (S5, S6, S7)")
        func gibibyte() async throws {
            let cluster = try await ProcessCluster.started([
                "raft.snapshotEntries": "0", "raft.snapshotBytes": "0", "raft.logRetained": "0",
                "raft.logPinned": "0",
            ])
            let leader = try await cluster.leader()
            let away = leader % 3 + 1
            cluster.kill(away)
            let client = try cluster.client(timeout: .seconds(60))
            try await fill(client)
            let before = try await cluster.wait(for: leader)
            let load = Task { try await keepWriting(client) }

            let building = try MemoryWatch(cluster, leader)
            for id in 1...3 where id != away {
                let exact = try cluster.client([id], followsLeader: false, timeout: .seconds(180))
                _ = try await exact.takeSnapshot(compacting: true)
            }
            let built = await building.stop()

            try cluster.start(away)
            let sending = try MemoryWatch(cluster, leader)
            let received = try await poll("a third of the body is there", within: .seconds(120)) {
                part(of: cluster, away).flatMap { $0 > (1 << 30) / 3 ? $0 : nil }
            }
            cluster.kill(away)
            let kept = try #require(part(of: cluster, away))
            #expect(kept >= received)
            try cluster.start(away)
            let installing = try MemoryWatch(cluster, away)
            var lowest: Int?
            let target = try await cluster.wait(for: leader).commitIndex
            try await poll("the state is installed", within: .seconds(240)) {
                if let size = part(of: cluster, away) { lowest = min(lowest ?? size, size) }
                return try await cluster.status(of: away).flatMap { $0.appliedIndex >= target ? true : nil }
            }
            // The transfer continued where it was interrupted: the received part never became shorter.
            #expect(lowest ?? 0 >= kept)
            let installed = await installing.stop()
            let sent = await sending.stop()
            load.cancel()
            let writes = try await load.value
            let after = try await cluster.wait(for: leader)
            #expect(after.term == before.term && after.role == .leader)
            print(
                "1 GiB in \(Self.count) values; RssAnon in MiB: building \(built), sending \(sent), "
                    + "installing \(installed); part kept over the cut \(kept / Self.mebibyte) MiB; "
                    + "\(writes) writes meanwhile")
            // Values do not stay in memory.
            #expect(built.peak - built.first < 64)
            #expect(sent.peak - sent.first < 64)
            #expect(installed.peak < 256)
        }

        private func fill(_ client: RaftClient) async throws {
            try await withThrowingTaskGroup(of: Void.self) { group in
                for worker in 0..<16 {
                    group.addTask {
                        for number in stride(from: worker, to: Self.count, by: 16) {
                            _ = try await client.put("large-\(number)", Self.value(number))
                        }
                    }
                }
                try await group.waitForAll()
            }
        }

        private static func value(_ number: Int) -> String {
            let word = "\(number)-"
            return String(String(repeating: word, count: valueBytes / word.utf8.count + 1).prefix(valueBytes))
        }

        /// Writes until the task is cancelled.
        /// - Returns: The number of acknowledged writes.
        private func keepWriting(_ client: RaftClient) async throws -> Int {
            var count = 0
            while !Task.isCancelled {
                do {
                    _ = try await client.put("load-\(count % 100)", "\(count)")
                    count += 1
                } catch  where Task.isCancelled {
                    break
                }
            }
            return count
        }

        /// Returns the number of received bytes of a snapshot body.
        private func part(of cluster: ProcessCluster, _ id: Int) -> Int? {
            let directory = cluster.path("\(id)")
            let names = (try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []
            guard let name = names.first(where: { $0.hasSuffix(".part") }) else { return nil }
            let attributes = try? FileManager.default.attributesOfItem(atPath: "\(directory)/\(name)")
            return (attributes?[.size] as? NSNumber)?.intValue
        }
    }
}

/// Samples the anonymous resident memory of a node, in MiB, and keeps the greatest value.
private struct MemoryWatch {
    struct Seen: CustomStringConvertible, Sendable {
        var first = 0
        var peak = 0
        var last = 0
        var description: String { "\(first)…\(last), at most \(peak)" }
    }

    private let task: Task<Seen, Never>

    init(_ cluster: ProcessCluster, _ id: Int) throws {
        let process = try cluster.process(id).id
        task = Task {
            var seen = Seen()
            while !Task.isCancelled {
                if let size = ChildProcess.memory("RssAnon", of: process).map({ $0 >> 20 }) {
                    if seen.first == 0 { seen.first = size }
                    seen.peak = max(seen.peak, size)
                    seen.last = size
                }
                // The time between two samples. No result depends on it.
                try? await Task.sleep(for: .milliseconds(10))
            }
            return seen
        }
    }

    func stop() async -> Seen {
        task.cancel()
        return await task.value
    }
}
