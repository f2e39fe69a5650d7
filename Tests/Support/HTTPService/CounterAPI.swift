import NIOHTTP1
import RaftCore

struct Counter: StateMachine, Codable {
    private(set) var total = 0

    mutating func apply(_ amount: Int, at entry: EntryPosition) throws -> Int {
        let (sum, overflow) = total.addingReportingOverflow(amount)
        guard !overflow else { throw CommandRefused("the total would be too large") }
        total = sum
        return total
    }

    func answer(_ question: String) -> Int { total }
}

/// The HTTP interface of the counter.
struct CounterAPI {
    let counter: any Replicated<Counter>

    func answer(_ request: Request) async -> Response {
        do throws(RaftError) {
            let total: Int
            switch (request.head.method, request.head.uri) {
            case (.GET, "/counter"): total = try await counter.query("total")
            case (.POST, "/counter"):
                guard let amount = request.body.flatMap({ Int(String(buffer: $0)) }) else {
                    return Response(status: .badRequest, text: "the body must be a number")
                }
                total = try await counter.propose(amount)
            default: return Response(status: .notFound, text: "there is only /counter")
            }
            return Response(status: .ok, text: "\(total)")
        } catch {
            return Response(error)
        }
    }
}

extension Response {
    /// The response to a request that failed. It tells the client whether it may repeat the request.
    init(_ error: RaftError) {
        switch error.outcome {
        case .rejected: self.init(status: .serviceUnavailable, text: error.message)  // nothing happened: try again
        case .unknown: self.init(status: .gatewayTimeout, text: error.message)  // it may have been applied
        case .committed: self.init(status: .conflict, text: error.message)  // the counter refused it
        }
    }
}
