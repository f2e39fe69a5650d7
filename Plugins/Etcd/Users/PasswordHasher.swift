#if Etcd
import CBcrypt
import Dispatch
import NIOCore
import Synchronization

/// Hashes and checks passwords with bcrypt, one at a time for all event loops.
///
/// A hash takes about 60 ms of CPU, and a client needs no right to ask for one. So all share one thread.
///
/// The next request is chosen at random, among those whose connections had the fewest others waiting. In a burst, the
/// caller of the oldest one is about to give up and retry, so first in, first out would waste every hash. With last in,
/// first out, a steady trickle of wrong passwords would starve all other logins.
final class PasswordHasher: Sendable {
    /// The work for one call. It is skipped if the call closes while it is queued.
    private final class Job: CallHandler, Sendable {
        let work: @Sendable () -> [UInt8]?
        let promise: EventLoopPromise<[UInt8]?>
        /// The number of jobs of its connection that were waiting when it came.
        let rank: Int
        let isWanted = Atomic(true)

        init(_ work: @escaping @Sendable () -> [UInt8]?, rank: Int, promise: EventLoopPromise<[UInt8]?>) {
            self.rank = rank
            self.work = work
            self.promise = promise
        }

        func callEnded() { isWanted.store(false, ordering: .relaxed) }
    }

    private let offload: @Sendable (@escaping @Sendable () -> Void) -> Void
    private let jobs = Mutex<[Job]>([])

    /// - Parameter offload: Runs work on the hasher's thread, in order. Tests replace it.
    init(offload: (@Sendable (@escaping @Sendable () -> Void) -> Void)? = nil) {
        let queue = DispatchQueue(label: "etcd-passwords")
        self.offload = offload ?? { queue.async(execute: $0) }
    }

    /// Passes the hash of a new password on, unless the call has closed. Errors fail the call.
    func hash(_ password: String, for call: Call, then: @escaping ([UInt8]) throws -> Void) throws(EtcdError) {
        guard password.utf8.count <= RAFT_BCRYPT_PASSWORD_BYTES, !password.utf8.contains(0) else {
            throw EtcdError(.invalidArgument, "bcrypt takes a password of at most 72 bytes, without a zero byte")
        }
        try run(password, like: nil, for: call) { hash in
            guard let hash else { throw EtcdError(.internalError, "libcrypt cannot make a bcrypt hash on this host") }
            try then(hash)
        }
    }

    /// Passes on whether a password has a hash, unless the call has closed. Errors fail the call.
    /// - Parameter decoy: The hash whose time it takes if `hash` is not valid, so that the time tells no names.
    func check(
        _ password: String, against hash: [UInt8], decoy: [UInt8], for call: Call, then: @escaping (Bool) throws -> Void
    ) throws(EtcdError) {
        // C would end the password at a zero byte.
        let canMatch = Self.isValid(hash) && !password.utf8.contains(0)
        try run(password, like: [hash, decoy].first(where: Self.isValid), for: call) { result in
            let difference = result.map { zip($0, hash).reduce(0 as UInt8) { $0 | ($1.0 ^ $1.1) } }
            try then(canMatch && difference == 0)
        }
    }

    /// The highest cost of a hash. Checking it takes about four seconds, during which all other logins wait.
    static var maximumCost: Int { 16 }

    /// Returns whether a hash is one of bcrypt with a cost of at most ``maximumCost``.
    static func isValid(_ hash: [UInt8]) -> Bool {
        hash.count == RAFT_BCRYPT_HASH_BYTES && ["$2a$", "$2b$", "$2y$"].contains { hash.starts(with: $0.utf8) }
            && (4...maximumCost).contains(Int(String(decoding: hash[4..<6], as: UTF8.self)) ?? 0)
    }

    private func run(
        _ password: String, like model: [UInt8]?, for call: Call, then: @escaping ([UInt8]?) throws -> Void
    ) throws(EtcdError) {
        let connection = call.connection
        let limits = connection.server.options.limits
        // Half of the queue is kept for connections that have nothing in it.
        let limit = connection.waitingPasswords == 0 ? limits.passwords : limits.passwords / 2
        let bytes = call.requestBytes
        guard connection.waitingPasswords < limits.passwordsOfConnection, jobs.withLock({ $0.count }) < limit,
            connection.hold(bytes, for: .reads)
        else { throw .tooManyRequests }
        connection.waitingPasswords += 1

        let text = password.utf8.prefix(Int(RAFT_BCRYPT_PASSWORD_BYTES)).map { CChar(truncatingIfNeeded: $0) } + [0]
        let setting = model.map { String(decoding: $0, as: UTF8.self) }
        let job = Job(
            {
                var hash = [UInt8](repeating: 0, count: Int(RAFT_BCRYPT_HASH_BYTES))
                return raft_bcrypt(text, setting, &hash) ? hash : nil
            }, rank: connection.waitingPasswords - 1, promise: connection.server.loop.makePromise())
        call.handler = job
        job.promise.futureResult.assumeIsolated().whenSuccess { hash in
            connection.waitingPasswords -= 1
            connection.release(bytes, for: .reads)
            do { if !call.hasEnded { try then(hash) } } catch { call.fail(error) }
        }
        jobs.withLock { $0.append(job) }
        offload { self.runNext() }
    }

    private func runNext() {
        let next = jobs.withLock { jobs -> Job? in
            jobs.removeAll { job in
                guard !job.isWanted.load(ordering: .relaxed) else { return false }
                job.promise.futureResult.eventLoop.execute { job.promise.succeed(nil) }
                return true
            }
            let rank = jobs.map(\.rank).min()
            return jobs.indices.filter { jobs[$0].rank == rank }.randomElement().map { jobs.remove(at: $0) }
        }
        if let next { next.promise.succeed(next.work()) }
    }
}
#endif
