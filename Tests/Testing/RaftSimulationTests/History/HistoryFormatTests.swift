import RaftProof
import RaftSimulation
import RaftTesting
import TestHelpers
import Testing

@Suite("The format of histories")
struct HistoryFormatTests {
    private func read(_ text: String, _ format: HistoryFormat = .automatic) throws -> [HistoryOperation] {
        try HistoryReader(file: "f").read(Array(text.utf8), format: format)
    }

    private func problem(_ text: String, _ format: HistoryFormat = .automatic) -> String {
        do {
            return "read as \(try read(text, format))"
        } catch {
            return "\(error)"
        }
    }

    @Test("Every event is read as documented")
    func events() throws {
        let operations = try read(
            """
            # a comment
            invoke 1 write x 4
            ok 1 write x 4            # done

            invoke 2 cas x 4 5
            mismatch 2 cas x 4 5
            invoke 2 cas "x" 4 nil
            ok 2 cas x 4 nil
            invoke 3 read x
            ok 3 read x "a b\\x00\\n"
            invoke 1 delete x\r
            unknown 1 delete x
            invoke 2 write x 6
            fail 2 write x 6
            invoke 1 read y
            """)
        func operation(
            _ process: Int, _ action: HistoryOperation.Action, from invoked: UInt64, to returned: UInt64?
        ) -> HistoryOperation {
            HistoryOperation(process: process, key: "x", action: action, invoked: invoked, returned: returned)
        }
        #expect(
            operations == [
                operation(1, .write("4"), from: 1, to: 2),
                operation(2, .compareAndSet(expected: "4", new: "5", succeeded: false), from: 3, to: 4),
                operation(2, .compareAndSet(expected: "4", new: nil, succeeded: true), from: 5, to: 6),
                operation(3, .read("a b\0\n"), from: 7, to: 8),
                operation(1, .write(nil), from: 9, to: nil),
                HistoryOperation(process: 1, key: "y", action: .read(nil), invoked: 13, returned: nil),
            ])
    }

    @Test("Events are ordered by their times, whatever the order of lines")
    func times() throws {
        let operations = try read(
            "invoke 1 write x 1 @50\nok 1 write x 1 @60\ninvoke 2 read x @10\nok 2 read x nil @20")
        #expect(operations.map(\.invoked) == [50, 10])
        #expect(operations.map(\.returned) == [60, 20])
    }

    @Test(
        "An error names the line, what is wrong and how to write it",
        arguments: [
            ("hello", "f:1: \"hello\" is not a valid event"),
            ("\ninvoke", "f:2: the line ends too early"),
            ("invoke one read x", "f:1: \"one\" is not a valid process"),
            ("invoke 99999999999999999999 read x", "is not a valid process"),
            ("invoke -1 read x", "is not a valid process"),
            ("invoke 1 append x 2", "write read, write, delete or cas"),
            ("invoke 1 write x", "write invoke PROCESS write KEY VALUE"),
            ("invoke 1 read x 2", "write invoke PROCESS read KEY"),
            ("invoke 1 read x\nok 1 read x", "f:2: write ok PROCESS read KEY VALUE"),
            ("mismatch 1 write x 2", "only a cas"),
            ("ok 1 write x 2", "write its \"invoke\" first"),
            ("invoke 1 read x\ninvoke 1 read y", "f:2: process 1 still has the operation of line 1"),
            ("invoke 1 write x 1\nok 1 write x 2", "f:2: this is not the operation"),
            ("invoke 1 write x 1\nok 1 write y 1", "f:2: this is not the operation"),
            ("invoke 1 read x @5\nok 1 read x 1", "this line has no time, unlike"),
            ("invoke 1 read x\nok 1 read x 1 @5", "this line has a time, unlike"),
            ("invoke 1 read x @5\nok 1 read x 1 @4", "must not decrease"),
            ("invoke 1 read x @-5", "is not a valid time"),
            ("invoke 1 read x @18446744073709551616", "is not a valid time"),
            ("invoke 1 read x @5 6", "only a comment may follow"),
            ("@5", "the line has only a time"),
            ("invoke 1 read \"x", "a quote is not closed"),
            ("invoke 1 read \"x\\q\"", "a backslash in quotes"),
            ("invoke 1 read \"x\\x4\"", "two hexadecimal digits"),
            ("invoke 1 read a@b", "words are separated by spaces"),
            ("invoke 1 read \u{E9}", "\\xc3"),
        ])
    func problems(text: String, expected: String) {
        let problem = problem(text)
        #expect(problem.contains(expected), "\(problem)")
        #expect(problem.hasPrefix("f:"))
    }

    @Test("Jepsen's logs are recognized, and a timeout is an unknown outcome")
    func jepsen() throws {
        let operations = try read(
            """
            INFO  jepsen.core - Worker 0 starting
            INFO  jepsen.util - 0\t:invoke\t:write\t3
            INFO  jepsen.util - 1\t:invoke\t:read\tnil
            INFO  jepsen.util - 0\t:info\t:write\t:timed-out
            INFO  jepsen.util - :nemesis\t:info\t:start\tnil
            INFO  jepsen.util - 1\t:ok\t:read\t3
            INFO  jepsen.util - 2\t:invoke\t:cas\t[3 4]
            INFO  jepsen.util - 2\t:fail\t:cas\t[3 4]
            INFO  jepsen.util - 3\t:invoke\t:read\tnil
            INFO  jepsen.util - 3\t:fail\t:read\t:timed-out
            """)
        #expect(operations.map(\.process) == [0, 1, 2])
        #expect(
            operations.map(\.action) == [
                .write("3"), .read("3"), .compareAndSet(expected: "3", new: "4", succeeded: false),
            ])
        #expect(operations.map(\.returned) == [nil, 4, 6])
        #expect(problem("INFO  jepsen.util - 0\t:invoke\t:cas\t[3").hasPrefix("f:1: \"[3\" is not a valid pair"))
        #expect(problem("invoke 1 read x", .jepsen).hasPrefix("f:1: there is no event of a Jepsen log"))
    }

    @Test("Jepsen's logs may have spaces instead of tabs")
    func jepsenWithSpaces() throws {
        let lines = [
            "INFO  jepsen.util - 0   :invoke :read   nil", "INFO  jepsen.util - 14  :invoke :write  2",
            "INFO  jepsen.util - 0   :ok     :read   nil", "INFO  jepsen.util - 14  :info   :write  :timed-out",
            "INFO  jepsen.util - 0   :invoke :cas    [2 4] ", "INFO  jepsen.util - 0   :ok     :cas    [2 4]",
            "INFO  jepsen.util - :nemesis :info :start nil",
        ]
        let withSpaces = try read(lines.joined(separator: "\n"))
        #expect(
            withSpaces.map(\.action) == [
                .read(nil), .write("2"), .compareAndSet(expected: "2", new: "4", succeeded: true),
            ])
        #expect(withSpaces.map(\.returned) == [3, nil, 6])
        #expect(problem("INFO  jepsen.util - 0 :invoke :write").hasPrefix("f:1: an event has a process"))
    }

    @Test("A key or a value of any bytes is read as reports print it", arguments: 0..<50)
    func roundTrip(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let text = String(historyBytes: (0..<random.index(below: 6)).map { _ in UInt8(random.index(below: 256)) })
        let operations = try read("invoke 1 write \(HistoryText.token(text)) \(HistoryText.quoted(text))")
        #expect(operations.map(\.key) == [text] && operations.map(\.action) == [.write(text)])
    }

    @Test("Any bytes can be kept in a string and read back, and different bytes are different strings")
    func bytes() {
        for bytes: [UInt8] in [
            [], [0], [0xFF], [0xC3], [0xC3, 0xA9], [0xF4, 0x8F, 0xBF, 0xBF], [0xF4, 0x8F, 0xBF, 0xBF, 0x30],
        ] {
            #expect(String(historyBytes: bytes).historyBytes == bytes)
        }
        #expect("plain".historyBytes == Array("plain".utf8))
    }

    @Test("Hostile input is refused or read, but never traps", arguments: 0..<(isProving ? 40 : 4) as Range<UInt64>)
    func fuzz(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        let pieces = [
            "invoke", "ok", "fail", "unknown", "mismatch", "1", "2", "-1", "read", "write", "cas", "delete", "x", "nil",
            "\"", "\\", "\\x", "@", "@5", "#", "\n", "\n", " ", " ", "\t", "\r", "INFO  jepsen.util - ", ":invoke",
            ":ok",
            ":info", ":cas", ":read", "[1 2]", "[", "]", ":timed-out", "\u{10FFFF}", "18446744073709551616", "\0",
        ]
        for _ in 0..<250 {
            var bytes: [UInt8] = []
            for _ in 0..<random.index(below: 40) {
                if random.chance(100) { bytes.append(UInt8(random.index(below: 256))) }
                bytes += Array(random.pick(pieces).utf8)
                if random.chance(600) { bytes.append(random.chance(300) ? 9 : 32) }
            }
            for format in [HistoryFormat.automatic, .lines, .jepsen] {
                do {
                    let operations = try HistoryReader(file: "f").read(bytes, format: format)
                    _ = LinearizabilityChecker(stepBudget: 1_000).check(operations)
                } catch {
                    #expect(error.line >= 1, "seed \(seed)")
                }
            }
        }
    }
}
