#if SQLite
import Testing

@testable import RaftSQLite

@Suite("The line of a statement that has failed")
struct ErrorLineTests {
    @Test(
        "Comments, literals, empty statements and the bodies of triggers do not shift it",
        arguments: [(1, 2), (2, 4), (3, 7), (4, nil), (nil, nil)] as [(Int?, Int?)])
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
}
#endif
