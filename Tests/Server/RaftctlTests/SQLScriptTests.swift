#if SQLite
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

    @Test("A script whose lines all end in CR is rejected")
    func carriageReturns() {
        let failure = #expect(throws: Failure.self) { try script("-- notes\rDELETE FROM note;\r") }
        #expect(failure?.message == "the lines of a.sql end in CR alone: save it with LF or CRLF")
    }

    @Test(
        "A comment that ends in CR is rejected with its line, if it would hide a statement",
        arguments: [
            ("-- notes\rDELETE FROM note;\n", 1), ("-- notes\rDELETE FROM note;\r\n", 1),
            ("SELECT 'a\nb';\nSELECT 1; -- it's one\r-- two\rSELECT 2;\nSELECT 3;\n", 3),
        ])
    func hiddenStatement(text: String, line: Int) {
        let failure = #expect(throws: Failure.self) { try script(text) }
        #expect(failure?.message.hasPrefix("line \(line) of a.sql has a comment that ends in CR alone") == true)
    }

    @Test(
        "A CR that hides nothing stays, as in a literal",
        arguments: [
            "SELECT '-- x\ry\r';\n", "/* -- x\ry */ SELECT 1;\n", "-- x\r -- y\r\r\nSELECT 1;\n",
            "SELECT 1;\rSELECT 2;\n",
        ])
    func harmless(text: String) throws {
        #expect(Array(try script(text).text.utf8) == Array(text.utf8))
    }
}
#endif
