import Foundation
import RaftCore
import RaftTesting
import TestHelpers
import Testing

@testable import StockDaemon

/// Runs the conformance suite on the state machines of those guides that do not run it themselves.
@Suite("The state machines of the guides conform")
struct ExampleConformanceTests {
    private static var options: StateMachineConformanceOptions {
        var options = StateMachineConformanceOptions()
        options.runs = 1
        options.commands = 40
        return options
    }

    @Test("The tickets that take their UUIDs from the log conform", .slow)
    func ticketsWithUUIDs() async throws {
        typealias Tickets = RandomValuesTests.Tickets
        let suite = StateMachineConformance<Tickets>(
            options: Self.options, make: { Tickets() },
            command: { random in Tickets.Open(date: Date(timeIntervalSince1970: Double(random.index(below: 9)))) },
            state: { $0.opened })
        try await suite.check().requireConformance()
    }

    @Test("The tickets of the guide to the client conform", .slow)
    func ticketsForSale() async throws {
        typealias Tickets = ClientGuideTests.Tickets
        let suite = StateMachineConformance<Tickets>(
            options: Self.options, make: { Tickets() }, command: { random in UInt8(random.index(below: 3)) },
            queries: ["left"], state: { tickets in (try? tickets.answer("left")) ?? 0 })
        try await suite.check().requireConformance()
    }

    @Test("The chat of the guide to streams conforms", .slow)
    func chat() async throws {
        typealias Chat = StreamsArticleTests.Chat
        let suite = StateMachineConformance<Chat>(
            options: Self.options, make: { Chat() },
            command: { random in
                Chat.Message(channel: "channel \(random.index(below: 3))", text: "text \(random.index(below: 99))")
            },
            queries: [Chat.Cursor(channel: "channel 0", after: 0), Chat.Cursor(channel: "channel 1", after: 20)],
            state: { chat in "\(chat.count) \(chat.messages)" })
        try await suite.check().requireConformance()
    }

    @Test("The first release of the stock conforms", .slow)
    func firstStock() async throws {
        let suite = StateMachineConformance<First.Stock>(
            options: Self.options, make: { First.Stock() },
            command: { random in .deliver(item: "item \(random.index(below: 9))", amount: random.index(below: 9)) },
            state: { $0.amounts })
        try await suite.check().requireConformance()
    }
}
