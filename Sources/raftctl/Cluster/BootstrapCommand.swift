import ArgumentParser
import RaftClient
import RaftCore
import RaftMembership

/// The command `raftctl bootstrap`.
struct BootstrapCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "bootstrap", abstract: "Forms a cluster, once; prints its identity.",
        discussion: """
            Without --member, the members are those in the node's setting `members`. All of them must run, and none \
            may have belonged to a cluster before. The one with the lowest id must be among the endpoints.
            """,
        example: "raftctl bootstrap")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Option(
        name: .long,
        help: ArgumentHelp(
            "A member and its address for other members, such as 1=unix:/run/raftd/1.sock. Repeat this option for "
                + "every member.",
            valueName: "id=address"))
    var member: [MemberArgument] = []

    func validate() throws {
        for (position, one) in member.enumerated() where member[..<position].contains(where: { $0.id == one.id }) {
            throw ValidationError("member \(one.id) is named twice: give each member its own id")
        }
    }

    func run() async throws {
        let endpoints = try global.endpoints()
        var lowest = member.map(\.id).min()
        var global = self.global
        var target = endpoints
        var isLowest = false
        if !global.noFollow {
            let report = try await Survey(global).persistentReport(
                on: endpoints, timeout: global.timeout.duration, findsLeader: false)
            global.stay(with: report.clusterName)
            lowest = lowest ?? report.answers.map(\.node).min()
            for row in report.rows {
                guard case .success(let status) = row.result, status.member.id == lowest else { continue }
                target = [row.address]
                isLowest = true
            }
        }
        let client = try global.client(for: target)
        let members = Dictionary(uniqueKeysWithValues: member.map { ($0.id, $0.address) })
        let cluster: ClusterID
        do {
            cluster = try await asking(isChange: true) { () async throws(RaftError) in
                try await client.bootstrap(members)
            }
        } catch {
            if error.status == .refused { throw error }
            let initiator = lowest.map { "node \($0)" } ?? "the lowest id"
            let advice =
                isLowest
                ? "all members must run; the node goes on waiting for them, and its log names those that are missing"
                : "\(initiator) forms the cluster: set its client address with --endpoint"
            throw Failure(error.status, "\(error.message) (\(advice))", code: error.code)
        }
        await client.close()
        switch global.output {
        case .text: try StandardOutput.write("\(cluster)\n")
        case .json: try StandardOutput.write(json: ["cluster": "\(cluster)"])
        }
    }
}
