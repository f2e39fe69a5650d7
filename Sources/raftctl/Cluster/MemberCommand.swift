import ArgumentParser
import RaftClient
import RaftCore
import RaftMembership

/// The command `raftctl member`.
struct MemberCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "member", abstract: "Shows or changes the members of the cluster.",
        discussion: """
            New members catch up before they vote. If the outcome of a change is unknown (exit code 5), the cluster \
            may still finish it: check with `raftctl member list`.
            """,
        subcommands: [
            MemberListCommand.self, MemberAddCommand.self, MemberPromoteCommand.self, MemberDemoteCommand.self,
            MemberRemoveCommand.self, MemberChangeCommand.self, MemberAddressCommand.self,
        ],
        example: "raftctl member list")

    @OptionGroup(title: "Global options") var global: GlobalOptions
}

/// The command `raftctl member list`.
struct MemberListCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "Prints the members.",
        discussion: """
            The list comes from the leader. If there is none, or with --no-follow, it comes from the node that was \
            asked. The last line shows the log entry of this membership, for the option --expect.
            """,
        example: "raftctl member list")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    func run() async throws {
        let endpoints = try global.endpoints()
        let asked = global.noFollow ? Array(endpoints.prefix(1)) : endpoints
        let report = try await Survey(global).persistentReport(
            on: asked, timeout: global.timeout.duration, findsLeader: !global.noFollow)
        guard let status = report.leader ?? report.answers.first else { throw report.noAnswer(within: global.timeout) }
        guard !status.membership.isEmpty else {
            let message = "node \(status.node) does not know the members yet: retry, or ask another node"
            throw Failure(.unreachable, message, code: .notFormed)
        }
        switch global.output {
        case .text: try StandardOutput.write(Self.table(status))
        case .json:
            try StandardOutput.write(json: ["members": JSON.members(status), "membership": JSON.membership(status)])
        }
    }

    static func table(_ status: RaftStatus) -> String {
        var table = TextTable("ID", "ROLE", "MATCH", "STATE", "CONTACT", "ADDRESS")
        for record in status.membership.members {
            let id = record.member.id
            let peer = status.peers.first { $0.id == id }
            let isSelf = id == status.member.id
            table.add([
                "\(id)", JSON.role(of: record, status),
                isSelf ? "\(status.flushedIndex)" : peer.map { "\($0.matchIndex)" } ?? "-",
                isSelf ? "self" : peer?.state ?? "-",
                isSelf ? "-" : peer?.lastContact.map { "\($0.milliseconds)ms" } ?? "-",
                record.addresses.joined(separator: ","),
            ])
        }
        guard !status.membership.isEmpty else { return table.text }
        let version = Diagnosis.Problem.version(status).map {
            $0.message + (status.holdsUpgrade ? ": run \($0.command) to use it" : "")
        }
        return table.text
            + "membership \(status.membershipID)\(status.isMembershipCommitted ? "" : ", not committed yet")\n"
            + (version ?? "state machine version \(status.membership.machineVersion)")
            + "\n"
    }
}
