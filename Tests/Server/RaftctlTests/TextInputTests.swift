import Testing

@testable import raftctl

@Suite("raftctl reads text from standard input")
struct TextInputTests {
    @Test("A password is its line, without the ending", arguments: ["a b", "a b\n", "a b\r\n", "a b\n\n", "\na b"])
    func password(text: String) throws {
        #expect(try PasswordInput.password(in: text) == "a b")
    }

    @Test(
        "A password that differs from what a person sees is rejected, and not quoted",
        arguments: [
            ("", "0 lines"), ("plum\npear\n", "2 lines"), ("plum \r\n", "white space"), ("\tplum", "white space"),
            ("plum\u{3}", "control character"),
        ])
    func wrongPassword(text: String, cause: String) {
        let failure = #expect(throws: Failure.self) { try PasswordInput.password(in: text) }
        #expect(failure?.message.contains(cause) == true)
        #expect(failure?.message.contains("plum") == false)
    }

    @Test("A line loses its byte order mark")
    func mark() throws {
        #expect(try ValueArgument.decode(line: Array("\u{FEFF}put a 1".utf8), number: 1) == "put a 1")
    }

    @Test("A line in another encoding is rejected with its number")
    func encoding() {
        let failure = #expect(throws: Failure.self) { try ValueArgument.decode(line: [0xE9], number: 7) }
        #expect(failure?.message == "cannot read standard input: line 7 is not valid UTF-8: save it as UTF-8")
        #expect(failure?.status == .usage)
    }
}
