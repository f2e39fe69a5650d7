import Hummingbird
import RaftDaemon

#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

/// The HTTP interface of the hall. Every process answers every request.
struct SeatsController {
    let hall: any RaftNode<Hall>
    /// The time for which a seat is reserved.
    var hold = Duration.seconds(30)

    func addRoutes(to router: Router<some RequestContext>) {
        router.get("seats") { _, _ in try await hall.read { SeatingPlan($0) } }
        router.put("seats/:seat/reservation/:guest") { request, context in
            let (seat, guest) = try seatAndGuest(in: context.parameters)
            let key = try idempotencyKey(of: guest, in: request)
            return try await hall.propose(.reserve(seat: seat, guest: guest, hold: hold), idempotencyKey: key)
        }
        router.put("seats/:seat/payment/:guest") { request, context in
            let (seat, guest) = try seatAndGuest(in: context.parameters)
            let key = try idempotencyKey(of: guest, in: request)
            return try await hall.propose(.pay(seat: seat, guest: guest), idempotencyKey: key)
        }
        router.get("changes") { request, _ in
            let body = ResponseBody { writer in
                try await request.body.consumeWithCancellationOnInboundClose { _ in
                    try await sendChanges(for: request, to: &writer)
                }
                try await writer.finish(nil)
            }
            let headers: HTTPFields = [.contentType: "text/event-stream", .cacheControl: "no-cache"]
            return Response(status: .ok, headers: headers, body: body)
        }
    }

    private func seatAndGuest(in parameters: Parameters) throws -> (Int, String) {
        let guest = try parameters.require("guest")
        guard guest.utf8.count <= 100 else { throw HTTPError(.badRequest, message: "the guest's name is too long") }
        return (try parameters.require("seat", as: Int.self), guest)
    }

    private func header(_ lowercaseName: String, of request: Request) -> String? {
        request.headers.first { $0.name.canonicalName == lowercaseName }?.value
    }

    /// Returns the key of a request. All callers share the cluster's keys, so it begins with the guest's name.
    private func idempotencyKey(of guest: String, in request: Request) throws -> String? {
        guard let key = header("idempotency-key", of: request) else { return nil }
        guard key.utf8.count <= 100 else { throw HTTPError(.badRequest, message: "the idempotency key is too long") }
        return "\(guest)/\(key)"
    }

    /// Sends server-sent events: the changes after the reader's last event, or else the plan and the changes after it.
    ///
    /// All changes of a command are one event, because they share a position.
    func sendChanges(for request: Request, to writer: inout any ResponseBodyWriter) async throws {
        let last = header("last-event-id", of: request).flatMap { FollowPosition($0) }
        try await hall.follow(SeatingPlan.init, after: last, where: { !$0.isEmpty }) { event, position in
            let fields =
                switch event {
                case .state(let plan): "event: plan\ndata: \(try json(plan))\n"
                case .output(let changes): "event: changes\ndata: \(try json(changes))\n"
                case .progress: ""
                }
            try await writer.write(ByteBuffer(string: "\(fields)id: \(position)\n\n"))
        }
    }

    private func json(_ value: some Encodable) throws -> String {
        String(decoding: try JSONEncoder().encode(value), as: UTF8.self)
    }
}

/// The guests of all seats that are not free.
struct SeatingPlan: ResponseCodable, Equatable {
    var lastChange: Int
    var reserved: [Int: String]
    var paid: [Int: String]
}

extension SeatingPlan {
    init(_ hall: Hall) {
        lastChange = hall.lastChange
        reserved = hall.bookings.filter { $0.value.deadline != nil }.mapValues(\.guest)
        paid = hall.bookings.filter { $0.value.deadline == nil }.mapValues(\.guest)
    }
}

extension RaftError: @retroactive HTTPResponseError {
    public var status: HTTPResponse.Status {
        switch refusal(as: SeatError.self) {
        case .noSuchSeat, .notReserved: .notFound
        case .taken: .conflict
        case nil where code == .idempotencyKeyReused: .unprocessableContent
        case nil: outcome == .rejected ? .serviceUnavailable : .gatewayTimeout
        }
    }

    public func response(from request: Request, context: some RequestContext) throws -> Response {
        try HTTPError(status, message: message).response(from: request, context: context)
    }
}
