import ArgumentParser
import RaftClient
import RaftCore
import RaftMembership
import RaftPlatform
import RaftTracing

/// The command `raftctl verify`.
struct VerifyCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify", abstract: "Compares the states of all members.",
        discussion: """
            Each member computes a digest of its state at the same log entry, and goes on with its work meanwhile. \
            States diverge if the state machine is not deterministic, or if a database was changed from outside. The \
            command waits 5 minutes for the digests, unless you set --timeout.

            A member whose state diverges from the majority's is quarantined and repaired. Without a majority, choose \
            the right state with --keep.

            Exit codes: 0 all states are equal; 6 states diverge, or the endpoints have several cluster identities; 7 \
            no divergence was found, but a member was not compared.
            """,
        example: "raftctl verify --timeout 10m")

    private static let digestTimeout = Duration.seconds(300)

    @Option(
        help: ArgumentHelp(
            "Repair the diverged states from that of this voter, unless another member differs from it too.",
            valueName: "id"), transform: ValueText.number)
    var keep: UInt64?

    @Flag(help: "First clear the warnings about repaired states, and allow another repair of each node.")
    var clear = false

    @OptionGroup(title: "Global options") var global: GlobalOptions

    func validate() throws {
        if keep != nil, clear { throw ValidationError("--keep and --clear exclude each other") }
    }

    func run() async throws {
        // A comparison covers only the cluster of the endpoint that the client picks.
        let endpoints = try global.endpoints()
        if endpoints.count > 1, !global.noFollow {
            let report = try await Survey(global).report(
                on: endpoints, timeout: min(global.timeout.duration, .seconds(5)))
            if let failure = report.splitBrain { throw failure }
        }
        if let keep { return try await keepState(of: NodeID(keep)) }
        let client = try global.client()
        if clear {
            try await asking(isChange: true) { () async throws(RaftError) in try await client.clearDivergence() }
        }
        let comparison = try await asking { () async throws(RaftError) in
            try await client.verify(timeout: global.givenTimeout?.duration ?? Self.digestTimeout)
        }
        await client.close()
        switch global.output {
        case .text: try StandardOutput.write(comparison.text)
        case .json: try StandardOutput.write(json: comparison.json)
        }
        if let failure = comparison.failure { throw failure }
    }

    private func keepState(of node: NodeID) async throws {
        let client = try global.client(defaultTimeout: Self.digestTimeout, expectsSlowCalls: true)
        try await asking(isChange: true) { () async throws(RaftError) in try await client.keepState(of: node) }
        await client.close()
        switch global.output {
        case .text:
            try StandardOutput.write(
                "the state of node \(node) is kept, and quarantined members are repaired from it: see raftctl status\n")
        case .json: try StandardOutput.write(json: ["kept": node.rawValue] as JSON)
        }
    }
}

extension StateComparison {
    /// The exit code and its message; nil if all states are equal.
    var failure: Failure? {
        if isVerified { return nil }
        guard groups.count > 1 else {
            return Failure(.notCompared, "no divergence was found, but these were not compared: \(named(missing))")
        }
        guard majority != nil else {
            let groups = groups.map(named).joined(separator: "; ")
            return Failure(
                .statesDiverged, "the states have diverged at entry \(index), and none has a majority: \(groups)")
        }
        return Failure(
            .statesDiverged, "the state at entry \(index) diverges from the majority's on \(named(diverged))")
    }

    var text: String {
        var table = TextTable("NODE", "DIGEST", "RESULT")
        for member in members {
            let reason = member.reason.map { ": \($0)" } ?? ""
            table.add(["\(member.id)", member.digestText ?? "-", result(of: member) + reason])
        }
        return table.text + releases + advice
    }

    var json: JSON {
        let list = members.map { member -> JSON in
            [
                "id": member.id.rawValue, "digest": member.digestText, "result": result(of: member),
                "reason": member.reason, "release": member.release,
            ]
        }
        return [
            "index": index.rawValue, "result": isVerified ? "equal" : groups.count > 1 ? "diverged" : "incomplete",
            "members": list, "groups": groups.map { $0.map(\.rawValue) }, "majority": majority?.map(\.rawValue),
            "diverged": diverged.map(\.rawValue),
        ]
    }

    private func result(of member: Member) -> String {
        guard let group = groups.firstIndex(where: { $0.contains(member.id) }) else { return "not compared" }
        if groups.count > 1, majority == nil { return "group \(group + 1)" }
        if diverged.contains(member.id) { return "diverged" }
        return groups[group].count > 1 || isVerified ? "equal" : "alone"
    }

    private var releases: String {
        guard hasDifferentReleases else { return "" }
        let lines = Set(members.compactMap(\.release)).sorted().map { release in
            EscapedText.line("\(release): " + named(members.filter { $0.release == release }.map(\.id))) + "\n"
        }
        return "\nThe members run different releases of the state machine:\n" + lines.joined()
    }

    private var advice: String {
        if isVerified { return "all states are equal at entry \(index)\n" }
        guard groups.count > 1 else { return "" }
        let audit = membership.audit
        let result =
            if !audit.isUndecided, audit.verdicts.contains(where: { $0.phase == .repairing }) {
                "A repair is in progress: see raftctl status, and compare again when it has completed."
            } else if majority == nil {
                "No state has a majority of independent voters, so any of them may be the right one, and no repair "
                    + "begins. See raftctl status, and back up each state before you choose one with "
                    + "raftctl verify --keep ID."
            } else if hasDifferentReleases {
                "The leader quarantines \(named(diverged)). A node is not repaired while it runs a release that has "
                    + "diverged. Upgrade no further node, and see raftctl status."
            } else {
                "The leader quarantines \(named(diverged)), and raftctl status shows the repair."
            }
        return "\n\(result)\nSee “Diverged states” in the guide “Data problems”.\n"
    }

    private func named(_ nodes: [NodeID]) -> String {
        (nodes.count == 1 ? "node " : "nodes ") + nodes.map(\.description).joined(separator: ", ")
    }
}

extension StateComparison.Member {
    /// The digest as 16 hexadecimal digits. As a number of JSON it would lose digits in many programs.
    fileprivate var digestText: String? { digest.map(hexadecimal) }
}
