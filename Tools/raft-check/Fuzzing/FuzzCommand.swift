import ArgumentParser
import RaftClient
import RaftPlatform
import RaftProcesses

/// A protocol of raftd that can be attacked.
enum FuzzedProtocol: String, CaseIterable, ExpressibleByArgument {
    case peer
    case client
    case metrics
}

/// The command `raft-check fuzz`.
struct FuzzCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "fuzz",
        abstract: "Attacks a cluster of real raftd processes on their sockets.",
        discussion: """
            Sends valid and modified frames with valid checksums: boundary values, and truncated, repeated, reordered \
            and incomplete frames. Meanwhile another client writes and reads. The command fails if a node ends, if its \
            memory or its open files grow without limit, if the client gets no response for 20 s, if an acknowledged \
            write is lost, or if the leader changes without a reason.

            Every 5 s the command sends a frame that is such a reason, for example a vote request with a higher term. \
            It does not send what Raft cannot prevent, such as messages of a false leader, or what clients may do, \
            such as removing members.

            The same seed gives the same frames, but not the same timing.

            Exit codes: 0 passed, 1 failed, 64 usage.
            """)

    @Option(name: .customLong("protocol"), help: "Attack only this protocol: peer, client or metrics.")
    var attackedProtocol: FuzzedProtocol?

    @Option(
        help: "The total duration, such as 10m, or a number of seconds. Default: 1m.",
        transform: { try DurationText(option: $0, defaultUnit: "s").duration })
    var duration = Duration.seconds(60)

    @Option(help: ArgumentHelp("The seed of an earlier run, to send the same frames.", valueName: "n"))
    var seed: UInt64?

    @Option(help: ArgumentHelp("The directory of raftd. Default: the directory of this program.", valueName: "folder"))
    var binaries: String?

    func validate() throws {
        guard duration >= .seconds(1) else { throw ValidationError("--duration must be at least 1s") }
    }

    func run() async throws {
        let seed = seed ?? UInt64(UInt32.random(in: 0 ... .max))
        let protocols = attackedProtocol.map { [$0] } ?? FuzzedProtocol.allCases
        let program = try ChildProcess.path(of: "raftd", in: binaries)
        try Cleanup.shared.watchSignals()
        for attackedProtocol in protocols {
            let share = duration / protocols.count
            let cluster = try ProcessCluster(program: program)
            do {
                try cluster.startForFuzzing()
                let report = try await FuzzRun(
                    attackedProtocol: attackedProtocol, cluster: cluster, duration: share, seed: seed
                ).run()
                cluster.killAll()
                cluster.removeFiles()
                print("\(attackedProtocol), seed \(seed): \(report)")
            } catch {
                cluster.killAll()
                print("FAILED \(attackedProtocol): \(error)\nthe nodes' logs and data: \(cluster.directory)")
                print(
                    "replay: raft-check fuzz --protocol \(attackedProtocol) --duration \(DurationText(share)) "
                        + "--seed \(seed)"
                )
                throw ExitCode(1)
            }
        }
    }
}
