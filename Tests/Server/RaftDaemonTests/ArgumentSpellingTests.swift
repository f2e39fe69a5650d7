import ArgumentParser
import Testing

@testable import RaftDaemon

@Suite("The arguments of a daemon's commands as people type them")
struct ArgumentSpellingTests {
    @Test("The command new takes its kind in any case, and trims all arguments")
    func new() throws {
        let command = try NewCommand.parse(["MACHINE", "counter\r", "--package", "file:///swift-raft\r"])
        #expect(command.kind == .machine)
        #expect(command.name == "counter")
        #expect(command.package == "file:///swift-raft")
    }

    @Test("The command spans takes a trace id in any case, and trims all arguments")
    func spans() throws {
        let command = try SpansCommand.parse(["--trace", " 4BF92F3577B34DA6A3CE929D0E0E4736\r", "a", "b\r"])
        #expect(command.trace == "4bf92f3577b34da6a3ce929d0e0e4736")
        #expect(command.files == ["a", "b"])
    }
}
