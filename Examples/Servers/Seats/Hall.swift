import RaftDaemon

/// The seats of a hall. A guest reserves a seat, and loses it again unless they pay in time.
struct Hall: StateMachine, Codable {
    enum Command: Codable {
        /// The time to pay is in the command, because the options of two processes may differ.
        case reserve(seat: Int, guest: String, hold: Duration)
        case pay(seat: Int, guest: String)
        /// Ends the reservations whose time is over.
        case expire
    }

    struct Booking: Codable, Equatable {
        var guest: String
        /// The end of the reservation, in the log's time; nil if the seat is paid.
        var deadline: Duration?

        func isOver(at time: Duration) -> Bool { deadline.map { $0 <= time } ?? false }
    }

    static let seats = 1...1000

    private(set) var bookings: [Int: Booking] = [:]
    /// The number of the latest change.
    private(set) var lastChange = 0

    var nextTimer: CommandTimer<Command>? {
        bookings.values.lazy.compactMap(\.deadline).min().map { CommandTimer(at: $0, .expire) }
    }

    /// Applies a command. A guest may repeat one: it then changes nothing.
    mutating func apply(_ command: Command, at entry: EntryPosition) throws(SeatError) -> [Change] {
        switch command {
        case .reserve(let seat, let guest, let hold):
            guard Self.seats.contains(seat) else { throw .noSuchSeat }
            if bookings[seat]?.guest == guest { return [] }
            guard bookings[seat] == nil else { throw .taken }
            bookings[seat] = Booking(guest: guest, deadline: entry.time + min(hold, .seconds(3600)))
            return [record(.reserved, seat: seat, guest: guest)]
        case .pay(let seat, let guest):
            guard let booking = bookings[seat], booking.guest == guest, !booking.isOver(at: entry.time) else {
                throw .notReserved
            }
            if booking.deadline == nil { return [] }
            bookings[seat]?.deadline = nil
            return [record(.paid, seat: seat, guest: guest)]
        case .expire:
            // The order of a dictionary differs between nodes.
            let over = bookings.filter { $0.value.isOver(at: entry.time) }
            return over.sorted { $0.key < $1.key }.map { seat, booking in
                bookings[seat] = nil
                return record(.expired, seat: seat, guest: booking.guest)
            }
        }
    }

    private mutating func record(_ kind: Change.Kind, seat: Int, guest: String) -> Change {
        lastChange += 1
        return Change(number: lastChange, kind: kind, seat: seat, guest: guest)
    }
}

// A retry may reach a process with another `--hold`, and is still the same request.
extension Hall.Command: RetryComparable {
    var withoutVolatileParts: Self {
        guard case .reserve(let seat, let guest, _) = self else { return self }
        return .reserve(seat: seat, guest: guest, hold: .zero)
    }
}

/// A change of one seat.
struct Change: Codable, Equatable {
    enum Kind: String, Codable { case reserved, paid, expired }

    /// The position among all changes, from 1.
    var number: Int
    var kind: Kind
    var seat: Int
    var guest: String
}

enum SeatError: Error, Codable {
    case noSuchSeat
    case taken
    /// The guest has no reservation for the seat, or its time is over.
    case notReserved
}
