import ArgumentParser
import RaftKeyValue

#if Etcd
import CBcrypt
#endif

/// The command `raftctl store root-password`.
struct RootPasswordCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "root-password", abstract: "Sets the password of the user root of etcd's API, when it is lost.",
        discussion: "Reads the password from standard input, and revokes the tokens of root. Needs the role operate.",
        example: "raftctl store root-password")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    func run() async throws {
        var password = try ValueArgument.standardInput("the password", atMost: 1024)
        if password.last == UInt8(ascii: "\n") { password.removeLast() }
        let change = AccessChange.setPassword(user: "root", passwordHash: try hash(password))
        _ = try await global.withKeyValue { try await $0.apply(.access(change)) }
        try global.show("root has a new password\n", ["user": "root"])
    }

    private func hash(_ password: [UInt8]) throws(Failure) -> [UInt8] {
        #if Etcd
        guard (1...Int(RAFT_BCRYPT_PASSWORD_BYTES)).contains(password.count), !password.contains(0),
            let text = String(validating: password, as: UTF8.self)
        else { throw Failure(.refused, "standard input must have a password of 1 to 72 bytes of text in UTF-8") }
        var hash = [UInt8](repeating: 0, count: Int(RAFT_BCRYPT_HASH_BYTES))
        guard raft_bcrypt(text, nil, &hash) else {
            throw Failure(.failed, "libcrypt cannot make a bcrypt hash on this host")
        }
        return hash
        #else
        throw Failure(.failed, "this raftctl cannot hash passwords: build it with --traits default,Etcd")
        #endif
    }
}
