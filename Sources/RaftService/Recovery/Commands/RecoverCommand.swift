package import ArgumentParser
import RaftBackups
import RaftCore
import RaftMembership
import RaftPlatform

/// `recover`
package struct RecoverCommand<Node: NodeArguments>: RecoveryCommand {
    package static var configuration: CommandConfiguration {
        CommandConfiguration(
            commandName: "recover",
            abstract: "Creates a new cluster from one survivor, after a permanent loss of quorum.",
            discussion: """
                Use this only if the majority of the voters cannot come back. Stop every node first.

                Without --confirm, this changes nothing. It prints the content of the data directory, and the data \
                that may be lost. With --confirm, the node becomes the only voter of a new cluster and keeps its data. \
                Then start it. All other nodes, including survivors, must join with an empty directory, through \
                raftctl member add. The new cluster rejects nodes of the old one.

                Exit codes: 0 done; 1 not possible, or another survivor has a newer log; 64 usage, or not confirmed; \
                65 the data is missing, outdated or a copy.
                """)
    }

    @OptionGroup var arguments: Node

    @Option(
        name: .long,
        help: ArgumentHelp(
            "A member that still exists. With its data directory, its log is compared too. Repeat this option for "
                + "every survivor, including this node.", valueName: "id[=directory]"))
    var survivor: [SurvivorArgument]

    @Option(
        name: .long,
        help: ArgumentHelp(
            "The identity of the old cluster. Without this option, nothing is changed.", valueName: "identity"))
    var confirm: String?

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Continue although the data is not what the node last wrote (amnesia), another survivor has a newer log "
                + "(older), or files are corrupt or missing (corruption). May be repeated.", valueName: "risk"))
    var accept: [RiskArgument] = []

    @Option(
        name: .long,
        help: ArgumentHelp(
            "The address at which other members will reach this node. (default: the old address)",
            valueName: "address"))
    var address: String?

    @Option(help: ArgumentHelp("text or json.", valueName: "format"))
    var output = ReportFormat.text

    package init() {}

    package func validate() throws {
        guard !survivor.isEmpty else { throw ValidationError("name every survivor with --survivor ID") }
        for (position, one) in survivor.enumerated()
        where survivor[..<position].contains(where: { $0.survivor.id == one.survivor.id }) {
            throw ValidationError("survivor \(one.survivor.id) is named twice: name it once")
        }
    }

    package func perform() throws {
        let recovery = try QuorumRecovery(of: arguments.node(), survivors: survivor.map(\.survivor), address: address)
        defer { recovery.close() }
        let outcome = Result { try recovery.carryOut(confirming: confirm, accepting: Set(accept.map(\.risk))) }
        let printing = Result { try printText(output == .json ? recovery.report.json() : recovery.report.text) }
        try outcome.get()
        if case .failure(let error) = printing {
            throw DaemonError(.failed, "the command has completed, but its report is lost: \(error)")
        }
    }
}

/// A risk that `--accept` names.
struct RiskArgument: ExpressibleByArgument {
    private static let all: [RecoveryRisk] = [.amnesia, .older, .corruption]
    let risk: RecoveryRisk

    init?(argument: String) {
        let name = ValueText.word(argument, among: Self.allValueStrings)
        guard let risk = Self.all.first(where: { $0.description == name }) else { return nil }
        self.risk = risk
    }

    static var allValueStrings: [String] { all.map(\.description) }
}

/// A member and, if it is known, its data directory: `2` or `2=/var/lib/raftd/2`.
struct SurvivorArgument: ExpressibleByArgument {
    let survivor: QuorumRecovery.Survivor

    init?(argument: String) {
        guard let survivor = QuorumRecovery.Survivor(argument) else { return nil }
        self.survivor = survivor
    }
}
