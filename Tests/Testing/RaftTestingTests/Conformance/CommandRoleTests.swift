import RaftCore
import RaftTesting
import Testing

@Suite("The conformance suite checks the roles of commands")
struct CommandRoleTests {
    /// A state machine whose shortcut forgets that zero needs the role operate.
    private struct Forgetful: StateMachine, Codable {
        var value = 0

        mutating func apply(_ command: Int, at entry: EntryPosition) -> Int { exchange(&value, with: command) }
        static func traits(of command: Int) -> CommandTraits { CommandTraits(role: command == 0 ? .operate : .write) }

        static func _traits(ofEncoded command: UnsafeRawBufferPointer) throws -> CommandTraits {
            _ = try decodeCommand(command)
            return CommandTraits()
        }
    }

    @Test("A shortcut that gives a lower role than the decoded command is found (N3)")
    func shortcut() async {
        let suite = StateMachineConformance(make: { Forgetful() }, command: { _ in 0 }, state: { $0.value })
        let failures = await suite.check(only: ["decoding"]).failures
        #expect(failures.first?.message.contains("the traits") == true)
    }
}
