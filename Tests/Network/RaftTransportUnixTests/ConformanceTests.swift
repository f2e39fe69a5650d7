import RaftCore
import RaftTesting
import TestHelpers
import Testing

@testable import RaftTransportUnix

@Suite("The socket transport and the conformance suite")
struct ConformanceTests {
    enum Family: CaseIterable {
        case unix
        case tcp
    }

    /// Returns the suite for this transport.
    static func suite(
        _ family: Family,
        options: TransportConformanceOptions = TransportConformanceOptions()
    ) -> TransportConformance {
        TransportConformance(options: options) { endpoint in
            let address =
                switch family {
                case .unix: "unix:\(endpoint.directory)/\(endpoint.node).sock"
                case .tcp: "tcp:127.0.0.1:\(endpoint.port)"
                }
            return TransportSite(.unix(listeningOn: [address], options: .allowingTCP), at: address)
        }
    }

    @Test("It conforms (M9, M10, N1, N2, N4)", .slow, arguments: Family.allCases)
    func conforms(family: Family) async throws {
        try await Self.suite(family).check().requireConformance()
    }
}
