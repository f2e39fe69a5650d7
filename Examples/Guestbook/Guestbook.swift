// A service that scales by itself: start and stop instances of it, and the autopilot changes the membership.
// The guide "Running a node in a server" explains it. To try it on one host:
//
//     export GUESTBOOK_NODE_ID=auto GUESTBOOK_AUTOPILOT_VOTERS=3..5
//     export GUESTBOOK_DISCOVERY_ADDRESSES=$(echo unix:book/{1,2,3,4,5}.sock | tr ' ' ,)
//     for n in 1 2 3; do
//         GUESTBOOK_NODE_DATA=book/$n GUESTBOOK_TRANSPORT_LISTEN=unix:book/$n.sock \
//             GUESTBOOK_CLIENTS_LISTEN=unix:book/$n.admin.sock swift run Guestbook &
//     done
//     export RAFTCTL_ENDPOINTS=unix:book/1.admin.sock
//     swift run raftctl bootstrap
//     swift run raftctl propose '"Ada"'
//
// Then start the fourth and the fifth, and watch `raftctl status`.

import RaftDaemon

struct Guests: StateMachine, Codable {
    private var names: [String] = []

    mutating func apply(_ name: String, at entry: EntryPosition) -> Int {
        names.append(name)
        return names.count
    }

    func answer(_ prefix: String) -> [String] { names.filter { $0.hasPrefix(prefix) } }
}

@main struct Guestbook {
    static func main() async {
        let settings = RaftSettings.environment(prefix: "GUESTBOOK")
        await runRaftCommand(Guests(), settings: settings)
        do {
            try await withRaft(Guests(), settings: settings) { node in
                for await signal in await UnixSignalsSequence(trapping: .sigterm, .sigint, .sighup) {
                    guard signal == .sighup else { return }
                    _ = try? await node.reload()  // the node logs a mistake, and keeps its settings
                }
            }
        } catch {
            exitProcess(reporting: error)
        }
    }
}
