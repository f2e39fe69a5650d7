import ArgumentParser
import RaftKeyValue

#if Etcd
import CBcrypt
#endif

/// The command `raftctl store root-password`.
struct RootPasswordCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "root-password", abstract: "Sets the password of the user root of etcd's API, when it is lost.",
        discussion: """
            Prompts for the password, or reads it as one line from standard input. Revokes the tokens of root. Needs \
            the role operate.
            """,
        example: "raftctl store root-password")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    func run() async throws {
        let password = try PasswordInput.read(prompt: "New password of root: ")
        let change = AccessChange.setPassword(user: "root", passwordHash: try hash(password))
        _ = try await global.withKeyValue { try await $0.apply(.access(change)) }
        try global.show("root has a new password\n", ["user": "root"])
    }

    private func hash(_ password: String) throws(Failure) -> [UInt8] {
        #if Etcd
        guard password.utf8.count <= RAFT_BCRYPT_PASSWORD_BYTES else {
            throw Failure(.refused, "the password is longer than \(RAFT_BCRYPT_PASSWORD_BYTES) bytes: shorten it")
        }
        var hash = [UInt8](repeating: 0, count: Int(RAFT_BCRYPT_HASH_BYTES))
        guard raft_bcrypt(password, nil, &hash) else {
            throw Failure(.failed, "libcrypt cannot make a bcrypt hash on this host")
        }
        return hash
        #else
        throw Failure(.failed, "this raftctl cannot hash passwords: build it with --traits default,Etcd")
        #endif
    }
}
