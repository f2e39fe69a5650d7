import RaftClient
import RaftCore
import RaftMembership
import RaftTracing

/// Asks several nodes for their status at once.
struct Survey {
    private let tracer: RaftTracer
    private let trace: TraceContext?
    private let tls: TLSFiles?
    private let clusterName: String?
    /// Whether each node is asked for its view of the whole cluster too.
    private let wantsViews: Bool

    /// - Throws: `Failure` if the command's trace cannot begin, or if the options name only a part of a certificate.
    init(_ global: GlobalOptions, wantsViews: Bool = false) throws(Failure) {
        self.wantsViews = wantsViews
        clusterName = global.clusterName
        tls = try global.tls()
        (tracer, trace) = try CommandTrace.begin(global.spans)
    }

    /// Asks each of `addresses` once. A node with another cluster's name than the first one counts as failed.
    func report(on addresses: [RaftAddress], timeout: Duration) async -> StatusReport {
        await withTaskGroup(of: (Int, StatusReport.Row).self) { group in
            for (position, address) in addresses.enumerated() {
                group.addTask { (position, await ask(address, timeout)) }
            }
            var rows: [(Int, StatusReport.Row)] = []
            for await row in group { rows.append(row) }
            var report = StatusReport(rows: rows.sorted { $0.0 < $1.0 }.map(\.1))
            report.rejectOtherClusters()
            return report
        }
    }

    /// Asks repeatedly until a node answers or the time is up.
    /// - Parameter findsLeader: Whether to also ask a leader that the answers name and that is not in `addresses`.
    func persistentReport(
        on addresses: [RaftAddress], timeout: Duration, findsLeader: Bool
    ) async -> StatusReport {
        let clock = ContinuousClock()
        let deadline = clock.now + timeout
        while true {
            let left = deadline - clock.now
            var report = await report(on: addresses, timeout: max(left, .milliseconds(1)))
            if !report.answers.isEmpty {
                if findsLeader, let row = await missingLeader(report, timeout: deadline - clock.now) {
                    report.rows.append(row)
                }
                return report
            }
            if report.isOfOtherClusters { return report }
            let pause = Duration.milliseconds(100)
            guard clock.now + pause < deadline, (try? await clock.sleep(for: pause)) != nil else { return report }
        }
    }

    private func missingLeader(_ report: StatusReport, timeout: Duration) async -> StatusReport.Row? {
        guard report.leader == nil, timeout > .zero,
            let member = report.answers.filter({ $0.leader != nil }).max(by: { $0.term < $1.term }),
            let hint = member.leader
        else { return nil }
        for text in hint.clientAddresses {
            guard let address = try? RaftAddress(text), !report.rows.contains(where: { $0.address == address }) else {
                continue
            }
            let row = await ask(address, timeout)
            // From this host, the address may lead to a node of another cluster.
            guard case .success(let status) = row.result, status.cluster == member.cluster else { continue }
            return row
        }
        return nil
    }

    private func ask(_ address: RaftAddress, _ timeout: Duration) async -> StatusReport.Row {
        var options = RaftClientOptions()
        options.clusterName = clusterName
        options.tls = tls
        options.timeout = timeout
        options.followsLeader = false
        options.retries = false
        options.connection.isOperator = true
        options.trace = trace
        let client = RaftClient(endpoints: [address], options: options, tracer: tracer)
        let row: StatusReport.Row
        do throws(RaftError) {
            if wantsViews {
                let view = try await client.clusterView()
                row = StatusReport.Row(address: address, result: .success(view.own.status), view: view)
            } else {
                row = StatusReport.Row(address: address, result: .success(try await client.status()))
            }
        } catch {
            row = StatusReport.Row(address: address, result: .failure(error))
        }
        await client.close()
        return row
    }
}
