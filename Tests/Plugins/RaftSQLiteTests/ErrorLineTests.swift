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
            Frame.unpaired, SQLError(.constraint, "FOREIGN KEY constraint failed"), SQLError(busy: "no leader"),
            SQLError(.limit, "the result is too large"),
        ])
    func wholeCommand(error: SQLError) {
        #expect(error.line(in: "BEGIN;\nDELETE FROM t;") == nil)
    }

    @Test(
        "An invisible character is named only in the failed statement, and outside quotes and comments",
        arguments: [
            (1, nil), (2, "line 3 has an invisible no-break space: replace it with an ordinary space"),
            (3, "line 4 has an invisible zero width space: remove it"), (4, nil),
        ] as [(Int, String?)])
    func hiddenCharacter(statement: Int, advice: String?) {
        let script = "SELECT '\u{A0}' /*\u{A0}*/;\nSELECT *\nFROM\u{A0}t;\n\u{200B}SELECT 1; SELECT é;"
        var error = SQLError(.invalid, "wrong")
        error.statement = statement
        #expect(error.adviceOnHiddenCharacter(in: script) == advice)
    }
}
#endif
