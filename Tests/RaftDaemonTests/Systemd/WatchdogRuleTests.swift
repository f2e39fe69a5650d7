import Testing

@testable import RaftService

@Suite("The rule for watchdog messages")
struct WatchdogRuleTests {
    @Test("A message is sent only if every part made progress since the last message")
    func rule() {
        var rule = WatchdogRule()
        #expect(rule.look(at: .init()) == [], "a node that has just started counts as alive")
        #expect(rule.look(at: .init(driver: 1)) == ["the storage thread", "the state machine"])
        #expect(rule.look(at: .init(driver: 1, storage: 1)) == ["the state machine"])
        #expect(rule.look(at: .init(driver: 1, storage: 1, machine: 9)) == [])
        #expect(rule.look(at: .init(driver: 1, storage: 2, machine: 10)) == ["the driver"])
    }
}
