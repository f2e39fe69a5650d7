import ArgumentParser
import Foundation
import RaftProof
import RaftSimulation

/// The command `raft-check history`.
struct HistoryCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "history",
        abstract: "Checks whether a recorded history is linearizable.",
        discussion: """
            A history is a text with one event per line:

                EVENT PROCESS OPERATION KEY [VALUE...] [@TIME]

                invoke 1 write x 4            process 1 starts to write 4 to x
                ok 1 write x 4                the write succeeded
                invoke 2 cas x 4 5            process 2 starts to change x from 4 to 5
                mismatch 2 cas x 4 5          x had another value
                invoke 3 read x
                ok 3 read x "a b\\x00"         the value of x; nil means that x does not exist
                invoke 1 delete x
                unknown 1 delete x            the outcome is unknown: it can take effect later, or never
                invoke 2 write x 6
                fail 2 write x 6              the write failed and never takes effect

            A process has one operation at a time, and its result repeats the call. At the start no key exists.

            Put words in quotes if they contain spaces, quotes, #, @, backslashes or bytes outside of printable ASCII. \
            In quotes, use \\", \\\\, \\n, \\t, \\r and \\xHH. A comment starts with #. If every line has a @TIME, \
            which is a number in any unit, events are ordered by it, else by their lines.

            Logs of Jepsen's register tests are recognized automatically.

            Exit codes: 0 linearizable, 1 not linearizable, 2 not decided within the budget, 64 usage or unreadable \
            file.
            """)

    @Argument(help: "The file, or - for standard input.", completion: .file())
    var file: String

    @Flag(help: "Print the operations that conflict.")
    var explain = false

    @Option(help: "The format of the file: auto, lines or jepsen.")
    var format = HistoryFormat.automatic

    @Option(help: ArgumentHelp("The maximum number of search steps for each key.", valueName: "steps"))
    var budget = 5_000_000

    func validate() throws {
        guard budget > 0 else { throw ValidationError("--budget must be at least 1, not \(budget)") }
    }

    func run() throws {
        let operations = try read()
        switch LinearizabilityChecker(stepBudget: budget).check(operations) {
        case .linearizable:
            let keys = Set(operations.map { Array($0.key.utf8) }).count
            let open = operations.count { $0.returned == nil }
            print("linearizable: \(operations.count) operations on \(keys) keys, \(open) of unknown outcome")
        case .violation(let violation):
            let text = explain ? violation.description : violation.summary
            print("not linearizable: \(text)")
            throw ExitCode(1)
        case .undecided(let undecided):
            print("\(Verdict.undecided(undecided)); try a larger --budget")
            throw ExitCode(2)
        }
    }

    private func read() throws -> [HistoryOperation] {
        do {
            let bytes: Data?
            if file == "-" {
                bytes = try FileHandle.standardInput.readToEnd()
            } else {
                bytes = try Data(contentsOf: URL(fileURLWithPath: file))
            }
            return try HistoryReader(file: file).read(bytes ?? Data(), format: format)
        } catch let error as HistoryFormatError {
            throw failure(error.description)
        } catch {
            throw failure("cannot read \(file): \(error.localizedDescription)")
        }
    }

    /// Prints an error and returns the exit code.
    private func failure(_ message: String) -> ExitCode {
        FileHandle.standardError.write(Data("raft-check: \(message)\n".utf8))
        return ExitCode(64)
    }
}

extension HistoryFormat: ExpressibleByArgument {}
