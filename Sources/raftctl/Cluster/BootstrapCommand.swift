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

            With the setting `discovery`, run it once on any one node, without --member. That node starts the \
            cluster, and the autopilot adds the others. It is rejected if discovery finds a cluster with this name. \
            While discovery fails or finds no node, it retries until --timeout.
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
        let deadline = ContinuousClock.now + global.timeout.duration
        while true {
            let (target, advice, isComplete) = try await findInitiator(until: deadline)
            do throws(Failure) {
                return try await bootstrap(through: target)
            } catch {
                // The node with the lowest id may still be starting, or DNS may not list the nodes yet. An attempt
                // just before the deadline would replace that reason with a timeout.
                let isTransient = error.code == .configuration && !isComplete || error.code == .notFormed
                if isTransient, .now + .seconds(1) < deadline {
                    try await Task.sleep(for: .milliseconds(100))
                    continue
                }
                throw error.status == .refused || isTransient
                    ? error : Failure(error.status, "\(error.message) (\(advice))", code: error.code)
            }
        }
    }

    /// Returns a client of the node with the lowest id, or of all endpoints if that node is not found; the advice for a
    /// timeout; and whether all endpoints have answered.
    private func findInitiator(until deadline: ContinuousClock.Instant) async throws(Failure) -> (
        client: RaftClient, advice: String, isComplete: Bool
    ) {
        let endpoints = try global.endpoints()
        var global = self.global
        var report = StatusReport(rows: [])
        if !global.noFollow {
            report = try await survey(endpoints, until: deadline)
            global.stay(with: report.clusterName)
        }
        global.givenTimeout = TimeArgument(max(deadline - .now, .milliseconds(1)))
        let isComplete = report.answers.count == report.rows.count
        let lowest = member.map(\.id).min() ?? report.answers.map(\.node).min()
        guard let row = report.rows.first(where: { (try? $0.result.get())?.node == lowest }), lowest != nil else {
            let initiator = lowest.map { "node \($0)" } ?? "the lowest id"
            let advice = "\(initiator) forms the cluster: set its client address with --endpoint"
            return (try global.client(for: endpoints), advice, isComplete)
        }
        let advice =
            "all listed members must run; the node goes on waiting for them, and its log names those that are "
            + "missing. With discovery, retry with a longer --timeout"
        return (try global.client(for: [row.address]), advice, isComplete)
    }

    /// Asks the endpoints for their status, and repeats that while the named member with the lowest id may still be
    /// starting. Another founder would accept the bootstrap, but only wait for that member to form the cluster (M9).
    private func survey(
        _ endpoints: [RaftAddress], until deadline: ContinuousClock.Instant
    ) async throws(Failure) -> StatusReport {
        let survey = try Survey(global)
        while true {
            // An endpoint that hangs must leave time for the bootstrap itself.
            let timeout = (deadline - .now) / 2
            let report = await survey.persistentReport(on: endpoints, timeout: timeout, findsLeader: false)
            let silent = report.rows.filter(\.isSilent).compactMap(\.failure)
            guard let lowest = member.map(\.id).min(), !silent.isEmpty,
                report.answers.allSatisfy({ $0.node != lowest && $0.cluster == nil })
            else { return report }
            guard .now + .seconds(1) < deadline, (try? await Task.sleep(for: .milliseconds(100))) != nil else {
                throw Failure(
                    .unreachable,
                    "node \(lowest) forms the cluster, but was not found in time: \(silent.joined(separator: "; ")): "
                        + "start it, or set its client address with --endpoint")
            }
        }
    }

    private func bootstrap(through client: RaftClient) async throws(Failure) {
        let members = Dictionary(uniqueKeysWithValues: member.map { ($0.id, $0.address) })
        let cluster: ClusterID
        do {
            cluster = try await client.bootstrap(members)
        } catch {
            await client.close()
            throw Failure(error, isChange: true)
        }
        await client.close()
        switch global.output {
        case .text: try StandardOutput.write("\(cluster)\n")
        case .json: try StandardOutput.write(json: ["cluster": "\(cluster)"])
        }
    }
}
