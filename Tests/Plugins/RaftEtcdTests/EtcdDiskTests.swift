#if Etcd
import Foundation
import RaftCore
import RaftKeyValue
import RaftTesting
import SwiftProtobuf
import TestHelpers
import Testing

@testable import RaftEtcd

@Suite("etcd's API with values on disk")
struct EtcdDiskTests {
    /// Runs a gateway whose keys 1 to 20 have their values in files of the given folder.
    private func run(_ body: (EmbeddedGateway, Client, _ folder: String) throws -> Void) throws {
        let directory = try TemporaryDirectory()
        let database = KeyValueDatabase(at: directory.path)
        _ = try database.open()
        defer { withExtendedLifetime(directory) { database.close() } }
        for key: UInt8 in 1...20 {
            _ = try database.apply(
                .put(key: [key], value: Array(repeating: 7, count: 1000)), at: EntryPosition(index: 1))
        }
        try database.commit([])
        try database.sync()()
        try EmbeddedGateway.run(on: database.withReader { $0 }) { try body($0, $1, directory.path) }
    }

    private func range(limit: Int64) -> PBRange {
        PBRange.with {
            $0.key = Data([0])
            $0.rangeEnd = Data([0])
            $0.limit = limit
        }
    }

    @Test("The event loop reads at most 8 values from files for a range")
    func manyFiles() throws {
        try run { gateway, client, _ in
            let calls = try [8, 9].map { try client.open("KV/Range", range(limit: $0)) }
            gateway.settle()
            #expect(calls.map(\.hasEnded) == [true, false])
            gateway.work()
            #expect(calls.allSatisfy { $0.hasEnded && $0.failure == nil })
        }
    }

    @Test("Corruption sends reads and watches to another member, and is not reported as a compaction")
    func corruption() throws {
        try run { gateway, client, folder in
            for name in try FileManager.default.contentsOfDirectory(atPath: folder) {
                try FileHandle(forWritingTo: URL(filePath: "\(folder)/\(name)")).truncate(atOffset: 0)
            }
            var calls = try [1, 20].map { try client.open("KV/Range", range(limit: $0)) }
            calls.append(try client.open("Watch/Watch"))
            try calls[2].send(
                PBWatch.with {
                    $0.createRequest.key = Data([1])
                    $0.createRequest.startRevision = 1
                })
            gateway.work()
            #expect(calls.map(\.failure) == [.cannotServe, .cannotServe, .cannotServe])
        }
    }

    @Test(
        "A delete is repeated if it was rejected only because a put before it had no space (D15)",
        arguments: [RaftError.Code.diskFull, .overloaded])
    func behindPut(code: RaftError.Code) throws {
        try EmbeddedGateway.run { gateway, _ in
            gateway.cluster.failure = RaftError(code, "test")
            var results: [String: Bool] = [:]
            let commands: KeyValuePairs<String, KeyValueCommand> = [
                "first": .delete(key: [1]), "put": .put(key: [1], value: []), "behind": .delete(key: [1]),
            ]
            for (name, command) in commands {
                gateway.server.batches.propose(command, for: nil) { result in
                    gateway.cluster.failure = nil
                    results[name] = result != .failure(code == .diskFull ? .noSpace : .tooManyRequests)
                }
            }
            gateway.settle()
            #expect(results == ["first": false, "put": false, "behind": true])
        }
    }
}
#endif
