import RaftCore
import RaftMemory
import RaftTesting
import TestHelpers
import Testing

@Suite("The conformance suite of transports", .serialized)
struct BrokenTransportTests {
    /// Each mistake, and the property that it breaks.
    static let table: [(TransportFault, ConformanceProperty)] = [
        (.connectedNotTold, .connectReported),
        (.addressesNotTold, .connectReported),
        (.repliesChanged, .intact),
        (.extensionOfBatchLost, .intact),
        (.urgentReordered, .inOrder),
        (.doubled, .inOrder),
        (.oneDirectionOnly, .bothDirections),
        (.largeDropped, .largeMessages),
        (.firstPeerFlushedOnly, .flush),
        (.noWayBack, .replyPath),
        (.addresseeNotChecked, .addressee),
        (.senderNotChecked, .sender),
        (.clusterNameNotChecked, .clusterName),
        (.clusterIdentityNotChecked, .clusterIdentity),
        (.everythingBeforeFormation, .formationOnly),
        (.runNotReported, .rejectedHandshakes),
        (.rejectionsIgnored, .rejectedHandshakes),
        (.disconnectedNotTold, .disconnectReported),
        (.namesNeverFoundAgain, .reconnects),
        (.keepsForOfflinePeers, .offlinePeers),
        (.peersNeverRemoved, .updatePeers),
        (.identityKept, .updateIdentity),
        (.addressTaken, .addressInUse),
        (.tellsAfterShutdown, .shutdown),
    ]

    private static func suite(_ fault: TransportFault?) -> TransportConformance {
        let network = ToyNetwork(fault: fault)
        var options = TransportConformanceOptions()
        options.queueBytes = 4 << 20
        options.maximumMessageBytes = 1 << 20
        options.messages = 500
        // The suite waits this long for a broken transport.
        options.timeout = fault == nil ? .seconds(20) : .milliseconds(500)
        return TransportConformance(options: options) { endpoint in
            TransportSite(network.site(endpoint.name), at: endpoint.name)
        }
    }

    @Test("A correct transport conforms, and every property is checked")
    func conforms() async throws {
        let report = await Self.suite(nil).check()
        try report.requireConformance()
        #expect(report.outcomes.allSatisfy { $0.outcome == .held }, "\(report)")
    }

    @Test("The report names the property that a mistake breaks, and no property before it", .slow, arguments: table)
    func broken(fault: TransportFault, property: ConformanceProperty) async throws {
        let suite = Self.suite(fault)
        let report = await suite.check(only: suite.properties.names(through: property))
        #expect(report.failures.map(\.property) == [property], "\(report)")
        #expect(report.failures.allSatisfy { !$0.history.isEmpty }, "\(report)")
    }

    @Test("The table has every mistake, and one for every property")
    func completeness() {
        #expect(Set(Self.table.map(\.0)) == Set(TransportFault.allCases))
        #expect(Set(Self.table.map(\.1)) == Set(Self.suite(nil).properties))
    }

    @Test("The in-process transport conforms")
    func memory() async throws {
        let network = MemoryNetwork()
        try await TransportConformance { endpoint in
            TransportSite(.memory(endpoint.name, on: network), at: "memory:\(endpoint.name)")
        }.check().requireConformance()
    }
}
