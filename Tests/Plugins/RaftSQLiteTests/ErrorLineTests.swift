#if SQLite
import Testing

@testable import RaftSQLite

@Suite("The line of a statement that has failed")
struct ErrorLineTests {
    @Test(
        "Comments, literals, empty statements and the bodies of triggers do not shift it",
        arguments: [(1, 2), (2, 4), (3, 7), (4, nil), (nil, 2)] as [(Int?, Int?)])
    func line(statement: Int?, line: Int?) {
        let script = """
            -- é;
            SELECT ';
            ';;
            CREATE TRIGGER r AFTER INSERT ON t BEGIN
            SELECT 1; END; /* ; */

            SELECT ,;
            """
        var error = SQLError(.invalid, "wrong")
        error.statement = statement
        #expect(error.line(in: script) == line)
    }

    @Test(
        "An error that may be of the whole command is not blamed on its first statement",
        arguments: [
            SQLError(.notAllowed, "BEGIN and COMMIT must come in pairs"),
            SQLError(.constraint, "FOREIGN KEY constraint failed"), SQLError(busy: "no leader"),
            SQLError(.limit, "the result is too large"),
        ])
    func wholeCommand(error: SQLError) {
        #expect(error.line(in: "BEGIN;\nDELETE FROM t;") == nil)
    }

    @Test(
        "An invisible character or a fence outside quotes and comments is named with its line",
        arguments: [
            ("CREATE TABLE t(\nid\u{A0}INTEGER);", 2, "has an invisible no-break space: replace it"),
            ("SELECT 'é';\n\n\u{200B}SELECT 1;", 3, "has an invisible zero width space: remove it"),
            ("```sql\nSELECT 1;\n```\n", 1, "has a fence of Markdown"),
        ])
    func hiddenMistake(script: String, line: Int, advice: String) throws {
        let mistake = try #require(SQLStatement(script).hiddenMistake)
        #expect(mistake.line == line)
        #expect(mistake.advice.hasPrefix(advice))
    }

    @Test(
        "Such a character is no mistake in quotes or a comment, and neither is a joiner or a byte order mark",
        arguments: [
            "SELECT '\u{A0}', \"a\u{A0}b\", `a\u{A0}b`, '```' /*\u{A0}*/; --\u{A0}", "SELECT é, a\u{200C}b;",
            "SELECT 1;\n\u{FEFF}SELECT 2;",
        ])
    func noMistake(script: String) {
        #expect(SQLStatement(script).hiddenMistake?.line == nil)
    }
}
#endif
