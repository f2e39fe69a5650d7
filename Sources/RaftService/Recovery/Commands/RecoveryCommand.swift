package import ArgumentParser
package import RaftCore
import RaftPlatform

/// The arguments from which a program finds its node.
package protocol NodeArguments: ParsableArguments {
    /// The name of the program, which begins its error messages.
    static var program: String { get }

    /// Returns the node, and opens nothing.
    func node() throws -> StoppedNode

    /// Returns the type that decodes the node's commands.
    func machineType() throws -> any StateMachine.Type
}

/// A command that daemons and embedded services share. It fails with one line and an ``ExitStatus`` in both.
package protocol RecoveryCommand: ParsableCommand {
    associatedtype Node: NodeArguments

    /// Does the command's work.
    /// - Throws: An error whose description is one line, which is printed; or an `ExitCode` when that was done.
    func perform() throws
}

extension RecoveryCommand {
    package func run() throws {
        do { try perform() } catch { throw ExitStatus.reporting(error, by: Node.program) }
    }
}

/// The format of a command's report.
enum ReportFormat: String, ExpressibleByArgument, CaseIterable {
    case text, json

    init?(argument: String) { self.init(rawValue: ValueText.word(argument, among: Self.allValueStrings) ?? "") }
}
