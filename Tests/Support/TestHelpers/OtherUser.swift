import Glibc

private struct UserFailure: Error { var description: String }

/// Runs `body` as another user. The process must run as root.
///
/// Only the current thread changes its user, so the function is not asynchronous. It uses the system call, because the
/// function of the C library would change the user of all threads.
public func asUser<Result>(_ user: UInt32, _ body: () throws -> Result) throws -> Result {
    #if arch(arm64)
    let setresuid = 147
    #else
    let setresuid = 117
    #endif
    typealias SystemCall = @convention(c) (Int, UInt32, UInt32, UInt32) -> Int
    guard let symbol = dlsym(nil, "syscall") else { throw UserFailure(description: "there is no syscall") }
    let call = unsafeBitCast(symbol, to: SystemCall.self)
    let same = UInt32.max
    guard call(setresuid, same, user, same) == 0 else { throw UserFailure(description: "the user cannot be changed") }
    defer {
        guard call(setresuid, same, 0, same) == 0 else { preconditionFailure("this thread cannot be root's again") }
    }
    return try body()
}
