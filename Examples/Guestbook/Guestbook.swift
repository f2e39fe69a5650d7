// A service that scales by itself: start and stop copies of it, and the autopilot changes the membership.
// The guide "Running a node in a server" explains it. To try it on one host:
//
//     for n in 1 2 3; do
//         swift run Guestbook book/$n --listen unix:book/$n.sock --discover unix:book/{1,2,3,4,5}.sock &
//     done
//     export RAFTCTL_ENDPOINTS=unix:book/1/admin.sock
//     swift run raftctl bootstrap
//     swift run raftctl propose '"Ada"'
//
// Then start the fourth and the fifth, and watch `raftctl status`.

import ArgumentParser
import RaftService

struct Guests: StateMachine, Codable {
    private var names: [String] = []

    mutating func apply(_ name: String) -> Int {
        names.append(name)
        return names.count
    }

    func answer(_ prefix: String) -> [String] { names.filter { $0.hasPrefix(prefix) } }
}

@main struct Guestbook: AsyncParsableCommand {
    @Argument(help: "The folder for this node's data.") var folder: String
    @Option(help: "The address for other members.") var listen = "tcp:0.0.0.0:7100"
    @Option(parsing: .upToNextOption, help: "The addresses of all nodes.") var discover = ["tcp:guestbook:7100"]
    @Option(help: "The folder with the certificate that all members share.") var certificates = "/run/tls"
    @Option(help: "The seconds after which a silent member is removed.") var deadAfter: UInt32 = 300

    func run() async throws {
        let tls = TLSFiles(
            certificate: "\(certificates)/tls.crt", key: "\(certificates)/tls.key",
            authorities: "\(certificates)/ca.crt", members: "guestbook")
        let transport: TransportProvider =
            listen.hasPrefix("unix:") ? .unix(listeningOn: listen) : .tcp(listeningOn: listen, tls: tls)

        let storage = StorageProvider.lmdb(at: "\(folder)/raft")
        let raft = try await Raft.start(
            Guests(), as: try storage.automaticNodeID(), cluster: "guestbook", storage: storage, transport: transport)
        let autopilot = Autopilot(.addresses(discover), voters: 3...5, deadAfter: .seconds(deadAfter))
        let service = RaftService(raft, autopilot: autopilot, admin: "unix:\(folder)/admin.sock")
        try await ServiceGroup(services: [service], gracefulShutdownSignals: [.sigterm, .sigint]).run()
    }
}
