#if SQLite && canImport(Glibc) && (arch(x86_64) || arch(arm64))
import Glibc
import Testing

@testable import RaftSQLite

@Suite("The deep stack")
struct DeepStackTests {
    @Test("Switching stacks does not save and restore the signal mask, which would take system calls")
    func signalMask() throws {
        var signals = sigset_t()
        sigemptyset(&signals)
        sigaddset(&signals, SIGWINCH)
        var original = sigset_t()
        pthread_sigmask(SIG_UNBLOCK, &signals, &original)
        _ = try DeepStack().run { pthread_sigmask(SIG_BLOCK, &signals, nil) }
        var afterwards = sigset_t()
        pthread_sigmask(SIG_SETMASK, &original, &afterwards)
        #expect(sigismember(&afterwards, SIGWINCH) == 1)
    }
}
#endif
