import RaftNetwork
import Testing

@Suite("The log of rejected connections has a quota")
struct RejectionLogLimitTests {
    @Test("A sender with a new reason each time gets ten records, and does not hide another sender")
    func oneSender() {
        var limit = RejectionLogLimit()
        let logged = (0..<200).compactMap { limit.next("reason \($0)", from: "scanner", at: 0) }
        #expect(logged.count == 10)
        let unlogged = limit.next("expired", from: "member", at: 0)
        #expect(unlogged == 190)
    }

    @Test("A reason that repeats does not hide another one of the same sender")
    func oneReason() {
        var limit = RejectionLogLimit()
        let logged = (0..<200).compactMap { _ in limit.next("expired", from: nil, at: 0) }
        #expect(logged.count == 3)
        let unlogged = limit.next("revoked", from: nil, at: 0)
        #expect(unlogged == 197)
    }

    @Test("Many senders share fifty records, until the next minute")
    func manySenders() {
        var limit = RejectionLogLimit()
        let logged = (0..<200).compactMap { limit.next("probe", from: "host \($0)", at: 59_000_000_000) }
        #expect(logged.count == 50)
        let unlogged = limit.next("probe", from: "host 0", at: 60_000_000_000)
        #expect(unlogged == 150)
    }
}
