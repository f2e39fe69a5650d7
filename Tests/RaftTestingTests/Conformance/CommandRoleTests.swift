import RaftCore
import RaftTesting
import Testing

@Suite("The conformance suite checks the roles of commands")
struct CommandRoleTests {
    /// A state machine whose shortcut forgets that zero needs the role operate.
    private struct Forgetful: StateMachine, Codable {
        var value = 0

        mutating func apply(_ command: Int) -> Int { exchange(&value, with: command) }
        static func role(of command: Int) -> ClientRole { command == 0 ? .operate : .write }

        static func _needs(ofEncoded command: UnsafeRawBufferPointer) throws -> (version: Int, role: ClientRole) {
            (try _version(ofEncoded: command), .write)
        }
    }

    @Test("A shortcut that gives a lower role than the decoded command is found (N3)")
    func shortcut() async {
        let suite = StateMachineConformance(make: { Forgetful() }, command: { _ in 0 }, state: { $0.value })
        let failures = await suite.check(only: ["decoding"]).failures
        #expect(failures.first?.message.contains("the role") == true)
    }
}
