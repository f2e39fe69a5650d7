import ArgumentParser
import RaftFiles
import TestHelpers
import Testing

@testable import raftctl

@Suite("The line endings of an SQL script")
struct SQLScriptTests {
    private func script(_ text: String) throws -> SQLScript {
        try SQLScript(TextFile(bytes: Array(text.utf8), name: "a.sql"))
    }

    @Test(
        "If every line ends in CRLF, it is read as LF with a notice",
        arguments: [
            ("SELECT 'x\r\ny';\r\n", "SELECT 'x\ny';\n"), ("\u{FEFF}SELECT 'é\r\n\r\n'", "SELECT 'é\n\n'"),
            ("SELECT 'x\r\r\ny\rz';\r\n", "SELECT 'x\r\ny\rz';\n"),
        ])
    func converted(text: String, expected: String) throws {
        let script = try script(text)
        #expect(Array(script.text.utf8) == Array(expected.utf8))
        #expect(script.notice?.hasPrefix("every line of a.sql ends in CRLF") == true)
    }

    @Test(
        "Any other script keeps its bytes",
        arguments: ["", "SELECT 1", "SELECT 1;\r", "SELECT 'x\r\ny';\n", "\nSELECT 'x\r\ny';\r\n", "SELECT 'x\ry';\n"])
    func unchanged(text: String) throws {
        let script = try script(text)
        #expect(Array(script.text.utf8) == Array(text.utf8))
        #expect(script.notice == nil)
    }

    @Test("A database in place of a script names the command that loads it")
    func database() throws {
        let directory = try TemporaryDirectory()
        defer { withExtendedLifetime(directory) {} }
        let path = try directory.write("SQLite format 3\0", to: "a.db")
        let failure = #expect(throws: Failure.self) { try SQLScript(reading: path) }
        #expect(failure?.message.hasSuffix("load it with raftd restore") == true)
    }

    @Test("The name of a script in place of a statement names the option for it")
    func fileName() throws {
        let error = try #require(throws: (any Error).self) { try RunSQLCommand.parse(["a.sql"]) }
        #expect(RunSQLCommand.message(for: error).hasSuffix("write --file a.sql"))
    }

    @Test("An export is not written to a file with the name -")
    func exportToDash() throws {
        let error = try #require(throws: (any Error).self) { try RunSQLCommand.parse(["--export", "-"]) }
        #expect(RunSQLCommand.message(for: error).contains("does not mean standard input or output"))
    }

    @Test(
        "A script whose lines end in CR is rejected, because its first comment would hide the rest",
        arguments: ["\r", "\n", "\r\n"])
    func carriageReturns(end: String) {
        let failure = #expect(throws: Failure.self) { try script("-- notes\rDELETE FROM note;" + end) }
        #expect(failure?.message == "the lines of a.sql end in CR alone: save it with LF or CRLF")
    }
}
