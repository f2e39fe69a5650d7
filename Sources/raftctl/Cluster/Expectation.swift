import RaftClient
import RaftCore
import RaftMembership

/// Finds the membership that a change is based on if the caller did not name it: the present one.
enum Expectation {
    /// Returns the position of the present membership in the log, or nil if the node does not report it.
    /// - Parameter global: Gets the name of the cluster that has answered, so that the change goes there too.
    /// - Throws: `Failure` if no leader is found in time. Nothing was changed then.
    static func present(_ global: inout GlobalOptions) async throws -> LogID? {
        let endpoints = try global.endpoints()
        let asked = global.noFollow ? Array(endpoints.prefix(1)) : endpoints
        let timeout = global.givenTimeout?.duration ?? MemberChange.defaultTimeout
        let clock = ContinuousClock()
        let deadline = clock.now + timeout
        while true {
            let left = max(deadline - clock.now, .milliseconds(1))
            let report = try await Survey(global).persistentReport(
                on: asked, timeout: left, findsLeader: !global.noFollow)
            if report.isOfOtherClusters { throw report.noAnswer(within: global.timeout) }
            global.stay(with: report.clusterName)
            // With --no-follow, the named node is asked in any case. If it does not lead, its answer says so. If the
            // leader cannot be reached, a member relays the change. The leader rejects it if that member was behind.
            let members = report.answers.filter { $0.leader != nil || global.noFollow }
            if let status = report.leader ?? members.max(by: { $0.membershipID.index < $1.membershipID.index }) {
                return status.membership.isEmpty ? nil : status.membershipID
            }
            let pause = Duration.milliseconds(100)
            guard clock.now + pause < deadline, (try? await clock.sleep(for: pause)) != nil else { break }
        }
        let list = asked.map { "\($0)" }.joined(separator: ", ")
        let why = try await reasonForNoLeader(asked, global) ?? "check the endpoints and the nodes"
        throw Failure(.unreachable, "no leader was found within \(timeout) at \(list): \(why)")
    }

    /// Returns a node's error for a call that only a leader accepts, or nil if no node answers.
    private static func reasonForNoLeader(_ addresses: [RaftAddress], _ global: GlobalOptions) async throws -> String? {
        var options = RaftClientOptions()
        options.clusterName = global.clusterName
        options.tls = try global.tls()
        options.timeout = .seconds(1)
        options.retries = false
        let client = RaftClient(endpoints: addresses, options: options)
        var message: String?
        do throws(RaftError) {
            _ = try await client.query([])
        } catch {
            if error.code == .notLeader { message = error.message }
        }
        await client.close()
        return message
    }
}
