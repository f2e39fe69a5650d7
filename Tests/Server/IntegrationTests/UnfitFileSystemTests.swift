import Foundation
import RaftProcesses
import TestHelpers
import Testing

extension RealProcesses {
    @Suite("A node on a file system that lacks a call", .slow)
    struct UnfitFileSystemTests {
        /// Settings with which each of these is the first to map a file: LMDB, the flight recorder, and SQLite.
        private static var setups: [[String]] {
            var setups = [["storage.module=lmdb"], ["tracing.recorderFile=recording"]]
            #if SQLite
            setups.append(["storage.module=sqlite", "machine.module=sql"])
            #endif
            return setups
        }

        @Test(
            "The node does not start, and says to choose a local file system",
            arguments: [("mmap", ENODEV), ("mmap", EINVAL), ("fsync", EINVAL), ("fsync", ENOTSUP), ("flock", ENOLCK)])
        func start(call: String, code: Int32) async throws {
            let cluster = try ProcessCluster.make(size: 1)
            let library = cluster.path("unfit.so")
            let source = packageDirectory + "/Tests/Server/IntegrationTests/Faults/unfit.c"
            let compiler = try ChildProcess(["cc", "-shared", "-fPIC", "-o", library, source, "-ldl"])
            try #require(try await compiler.waitForExit() == 0, "the library compiles")
            for (number, setup) in Self.setups.enumerated() {
                let settings = setup + ["node.data=data-\(number)", "tracing.level=critical"]
                let ran = try await Ran.program(
                    "raftd", ["run", "--config", cluster.path("1.yaml")] + settings.flatMap { ["--set", $0] },
                    environment: ["LD_PRELOAD": library, "RAFT_LACKS": call, "RAFT_ERRNO": "\(code)"])
                #expect(ran.code == 1, "\(setup): \(ran)")
                #expect(ran.complains(of: cluster.directory, "choose a local file system"), "\(setup): \(ran)")
            }
        }
    }
}
