import Glibc

/// Certificates for one test, made by `scripts/make-certificates.sh`.
public struct TestCertificates: Sendable {
    private struct Failure: Error, CustomStringConvertible {
        var description: String
    }

    private let directory: String

    /// Makes the certificates of an authority, of members and of all roles of clients.
    /// - Parameters:
    ///   - directory: The folder for the files. If it has those of an earlier call, the same authority signs the new
    ///     ones.
    ///   - hosts: The value of the option `--hosts`.
    public init(
        in directory: String, cluster: String = "test", members: [Int] = [1], hosts: String? = nil, days: Int = 90
    ) throws {
        self.directory = directory
        let list = members.map { "\($0)" }.joined(separator: ",")
        let command =
            "'\(packageDirectory)/scripts/make-certificates.sh' --directory '\(directory)' --cluster \(cluster) "
            + "--members \(list) --days \(days) \(hosts.map { "--hosts '\($0)'" } ?? "") >/dev/null"
        guard system(command) == 0 else { throw Failure(description: "this command failed: \(command)") }
    }

    /// Makes no certificates. That is quicker for a test that issues its own.
    public init(emptyIn directory: String) { self.directory = directory }

    /// Returns the path of a file, such as `member-1.pem`, `client-write.key` or `authorities.pem`.
    public func path(_ name: String) -> String { "\(directory)/\(name)" }
}
