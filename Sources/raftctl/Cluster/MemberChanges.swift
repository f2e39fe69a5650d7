import ArgumentParser
import RaftClient
import RaftCore
import RaftMembership

/// The shared part of the commands that change the membership.
enum MemberChange {
    static let defaultTimeout = Duration.seconds(60)

    /// Sends the change to the leader, and prints the new membership.
    /// - Parameter expected: The position of the membership that the change is based on. If another one is in effect,
    ///   the leader rejects the change.
    /// - Parameter node: A node that must catch up first. A terminal shows its progress.
    static func make(
        _ changes: [MembershipChange], ifMembershipIs expected: LogID?, awaiting node: NodeID? = nil,
        _ global: GlobalOptions
    ) async throws {
        let client = try global.client(defaultTimeout: defaultTimeout)
        let membership = try await asking(isChange: true) { () async throws(RaftError) in
            // The end of this scope cancels the task, and waits until it has erased its line.
            async let _ = watch(node, global)
            return try await client.change(changes, ifMembershipIs: expected).membership
        }
        await client.close()
        switch global.output {
        case .text: try StandardOutput.write(table(membership))
        case .json:
            let members = membership.members.map { record -> JSON in
                [
                    "id": record.member.id.rawValue, "role": role(record, membership),
                    "address": record.addresses.first ?? "",
                ]
            }
            try StandardOutput.write(json: ["members": members])
        }
    }

    /// Shows on a terminal how far a node has caught up, until the task is cancelled.
    private static func watch(_ node: NodeID?, _ global: GlobalOptions) async {
        let progress = ProgressLine()
        guard let node, progress.isVisible, let client = try? global.client(followsLeader: false) else { return }
        defer { progress.clear() }
        while (try? await Task.sleep(for: .milliseconds(500))) != nil {
            // Every member has the leader's status, so this also works through a relay.
            progress.show(catchUpOf: node, leader: try? await client.clusterView().leader?.status)
        }
        await client.close()
    }

    private static func role(_ record: Membership.Record, _ membership: Membership) -> String {
        membership.kind(of: record.member.id)?.rawValue ?? "-"
    }

    private static func table(_ membership: Membership) -> String {
        var table = TextTable("ID", "ROLE", "ADDRESS")
        for record in membership.members {
            table.add(["\(record.member.id)", role(record, membership), record.addresses.joined(separator: ",")])
        }
        return table.text
    }
}

extension ProgressLine {
    /// Shows how far a node has caught up.
    /// - Parameter leader: The status of the leader; nil if it has not answered.
    func show(catchUpOf node: NodeID, leader: RaftStatus?) {
        guard let leader, let peer = leader.peers.first(where: { $0.id == node }) else {
            return show("waiting for node \(node)")
        }
        if let snapshot = peer.snapshot {
            guard snapshot.bytes > 0 else { return show("the leader prepares a snapshot for node \(node)") }
            guard snapshot.acknowledgedBytes < snapshot.bytes else { return show("node \(node) installs the snapshot") }
            show("node \(node) receives a snapshot", snapshot.acknowledgedBytes, of: snapshot.bytes)
        } else if peer.state == "snapshot", let aborted = peer.abortedTransfers {
            show("the snapshot for node \(node) was aborted, and is retried: \(aborted.reason)")
        } else if ["replicate", "lagging"].contains(peer.state) {
            show("node \(node) receives the log", peer.matchIndex.rawValue, of: leader.lastIndex.rawValue, in: .entries)
        } else {
            show("waiting for node \(node), whose state is \(peer.state)")
        }
    }
}

/// The id of a node.
struct NodeArgument: ExpressibleByArgument {
    let id: NodeID

    init?(argument: String) {
        guard let id = NodeID(typed: argument) else { return nil }
        self.id = id
    }
}

/// A future voter: `4`, or with its address if it is new, `4=unix:/run/raftd/4.sock`.
struct VoterArgument: ExpressibleByArgument {
    let id: NodeID
    /// The address, or nil for a node that is already a member.
    let address: String?

    init?(argument: String) {
        if let member = MemberArgument(argument: argument) {
            id = member.id
            address = member.address
        } else if let node = NodeArgument(argument: argument) {
            id = node.id
            address = nil
        } else {
            return nil
        }
    }
}

/// The command `raftctl member add`.
struct MemberAddCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "add", abstract: "Adds a node, which must run and must not belong to a cluster.",
        discussion: "The node becomes a voter as soon as it has caught up and serves.",
        example: "raftctl member add 4=tcp:10.0.0.4:7101")

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var expectation: ExpectationOptions

    @Argument(help: ArgumentHelp("The node and its address for other members.", valueName: "id=address"))
    var member: MemberArgument

    @Flag(name: .long, help: "Add a learner, which stores all data but does not vote.")
    var learner = false

    func run() async throws {
        let kind: MemberKind = learner ? .learner : .voter
        try await MemberChange.make(
            [.add(member.id, addresses: [member.address], as: kind)], ifMembershipIs: expectation.id,
            awaiting: member.id, global)
    }
}

/// The command `raftctl member promote`.
struct MemberPromoteCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "promote", abstract: "Makes a learner a voter, as soon as it has caught up and serves.",
        example: "raftctl member promote 4")

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var expectation: ExpectationOptions
    @Argument(help: "The learner.") var id: NodeArgument

    func run() async throws {
        try await MemberChange.make([.promote(id.id)], ifMembershipIs: expectation.id, awaiting: id.id, global)
    }
}

/// The command `raftctl member demote`.
struct MemberDemoteCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "demote", abstract: "Makes a voter a learner.",
        example: "raftctl member demote 4")

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var expectation: ExpectationOptions
    @Argument(help: "The voter.") var id: NodeArgument

    func run() async throws { try await MemberChange.make([.demote(id.id)], ifMembershipIs: expectation.id, global) }
}

/// The command `raftctl member remove`.
struct MemberRemoveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove", abstract: "Removes a member.",
        discussion: """
            The member may be down. A leader transfers leadership first. Stop the node afterwards; but with the \
            autopilot, stop it first, because it would be added again.
            """,
        example: "raftctl member remove 4")

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var expectation: ExpectationOptions
    @Argument(help: "The member.") var id: NodeArgument

    func run() async throws { try await MemberChange.make([.remove(id.id)], ifMembershipIs: expectation.id, global) }
}

/// The command `raftctl member change`.
struct MemberChangeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "change", abstract: "Makes exactly these nodes the voters, in one change.",
        discussion: """
            Voters that are not named are removed. Learners stay. Name a new node with its address. It catches up \
            before anything else changes. The change is rejected if the membership changes after the command has \
            started, or differs from --expect.
            """,
        example: "raftctl member change 1 2 4=tcp:10.0.0.4:7101")

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var expectation: ExpectationOptions

    @Argument(help: ArgumentHelp("The new voters.", valueName: "id[=address]"))
    var voters: [VoterArgument]

    func run() async throws {
        let newMembers = voters.compactMap { voter in
            voter.address.map { MembershipChange.add(voter.id, addresses: [$0]) }
        }
        var global = self.global
        let expected: LogID? = if let id = expectation.id { id } else { try await Expectation.present(&global) }
        try await MemberChange.make(
            newMembers + [.setVoters(voters.map(\.id))], ifMembershipIs: expected, global)
    }
}

/// The command `raftctl member address`.
struct MemberAddressCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "address", abstract: "Changes the address of a member. It keeps its role.",
        discussion: "Start the member at the new address first, because the leader checks it.",
        example: "raftctl member address 3=tcp:10.0.0.9:7101")

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @OptionGroup var expectation: ExpectationOptions

    @Argument(help: ArgumentHelp("The member and its new address.", valueName: "id=address"))
    var member: MemberArgument

    func run() async throws {
        try await MemberChange.make(
            [.setAddresses(member.id, [member.address])], ifMembershipIs: expectation.id, global)
    }
}

/// The command `raftctl transfer-leader`.
struct TransferLeaderCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "transfer-leader", abstract: "Transfers leadership to a voter; prints the new leader.",
        discussion: """
            Without an id, the voter with the highest priority among those that are up to date is chosen. The new \
            leader stays even if another voter has a higher priority. If the transfer fails, the leader stays.
            """,
        example: "raftctl transfer-leader 2")

    @OptionGroup(title: "Global options") var global: GlobalOptions
    @Argument(help: "The new leader.") var id: NodeArgument?

    func run() async throws {
        let client = try global.client()
        let target = id?.id
        let leader = try await asking(isChange: true) { () async throws(RaftError) in
            try await client.transferLeadership(to: target)
        }
        await client.close()
        switch global.output {
        case .text: try StandardOutput.write("\(leader)\n")
        case .json: try StandardOutput.write(json: ["leader": leader.rawValue])
        }
    }
}

/// The command `raftctl raise-version`.
struct RaiseVersionCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "raise-version", abstract: "Completes an upgrade; prints the state machine version in use.",
        discussion: """
            With raft.holdVersion, a cluster keeps its version until this command. Afterwards new commands are \
            accepted, and no node can go back to the former release.
            """,
        example: "raftctl raise-version")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    func run() async throws {
        let client = try global.client(defaultTimeout: MemberChange.defaultTimeout)
        let version = try await asking(isChange: true) { () async throws(RaftError) in
            try await client.change([.raiseVersion], ifMembershipIs: nil)
        }.membership.machineVersion
        await client.close()
        switch global.output {
        case .text: try StandardOutput.write("\(version)\n")
        case .json: try StandardOutput.write(json: ["version": version])
        }
    }
}
