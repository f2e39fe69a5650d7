import NIOCore
import RaftCore
import RaftPlatform
import Synchronization

/// A socket file and the lock under which it was made.
///
/// A socket file outlives its process, so that a node finds its own file in the way after a crash. To find out whether
/// a process listens on it, the node connects. That is only certain under the lock `PATH.lock`: a connection is also
/// refused between another node's `bind` and `listen`. So a node takes the lock first, and keeps it while it listens.
final class SocketFile: Sendable {
    private struct Claim {
        var lock: CInt
        var identity: FileIdentity
    }

    let path: String
    private let mode: mode_t
    /// The lock and the file; nil once they are released.
    private let claim: Mutex<Claim?>

    private init(path: String, mode: mode_t, claim: Claim) {
        self.path = path
        self.mode = mode
        self.claim = Mutex(claim)
    }

    deinit { release() }

    /// Binds a socket to the file `path`, with the permissions `mode`. Replaces a file that a dead process has left.
    static func bind(_ path: String, mode: mode_t) throws(TransportError) -> (descriptor: CInt, file: SocketFile) {
        let lock = try acquireLock(path)
        do throws(TransportError) {
            let (descriptor, identity) = try bindLocked(path, mode: mode)
            return (descriptor, SocketFile(path: path, mode: mode, claim: Claim(lock: lock, identity: identity)))
        } catch {
            releaseLock(lock, path)
            throw error
        }
    }

    /// Binds a new socket to the path if the file was removed, for example by a program that cleans `/tmp`.
    /// - Returns: The new socket; nil if there is a file.
    func bindIfRemoved() throws(TransportError) -> CInt? {
        try claim.withLock { (claim) throws(TransportError) in
            guard let held = claim, FileIdentity(path) == nil else { return nil }
            if FileIdentity(descriptor: held.lock) != FileIdentity(path + ".lock") {
                let lock = try Self.acquireLock(path)
                RaftPlatform.close(held.lock)
                claim?.lock = lock
            }
            let (descriptor, identity) = try Self.bindLocked(path, mode: mode)
            claim?.identity = identity
            return descriptor
        }
    }

    /// Removes the file, unless another one has taken its place. Call it while the socket is open: then no other file
    /// can have its number.
    func remove() {
        claim.withLock { claim in
            if let claim, FileIdentity(path) == claim.identity { unlink(path) }
        }
    }

    /// Releases the lock. Call it after the socket was closed. Idempotent.
    func release() {
        claim.withLock { claim in
            if let claim { Self.releaseLock(claim.lock, path) }
            claim = nil
        }
    }

    private static func bindLocked(_ path: String, mode: mode_t) throws(TransportError) -> (CInt, FileIdentity) {
        let address = UnixSocketAddress(path, isAbstract: false)
        // The second attempt follows a stale file. More are needed only if other programs bind the path without the
        // lock.
        for _ in 0..<3 {
            let descriptor: CInt
            do { descriptor = try address.makeSocket() } catch {
                throw TransportError("cannot listen on address unix:\(path): \(error)")
            }
            // On Linux the file gets the mode of the socket, so that other users can connect at no time.
            fchmod(descriptor, mode)
            if address.withSockAddr({ RaftPlatform.bind(descriptor, $0, $1) }) == 0 {
                // The umask may have removed permissions. Nothing can connect before `listen`.
                chmod(path, mode)
                if let identity = FileIdentity(path) { return (descriptor, identity) }
                RaftPlatform.close(descriptor)
                throw TransportError("address unix:\(path) was removed by another process while it was bound")
            }
            let error = SystemError.last()
            RaftPlatform.close(descriptor)
            guard error.code == EADDRINUSE else {
                throw TransportError("cannot listen on address unix:\(path): \(error.descriptionOnFile)")
            }
            try removeStale(path, address)
        }
        throw inUse(path)
    }

    /// Removes the socket file at `path` after a connection to it was refused.
    private static func removeStale(_ path: String, _ address: UnixSocketAddress) throws(TransportError) {
        guard let found = FileIdentity(path) else { return }
        // A connection to a plain file is refused as well.
        guard found.isSocket else {
            throw TransportError("address unix:\(path) is a file and not a socket: remove it or choose another path")
        }
        let probe: CInt
        do {
            probe = try address.connect()
        } catch {
            switch error.code {
            case ECONNREFUSED:
                if FileIdentity(path) == found { unlink(path) }
                return
            case ENOENT: return
            // Its queue is full, or it is a socket of another type: a process listens there.
            case EAGAIN, EPROTOTYPE: throw inUse(path)
            default: throw TransportError("address unix:\(path) exists, and connecting to it fails: \(error)")
            }
        }
        RaftPlatform.close(probe)
        throw inUse(path)
    }

    private static func inUse(_ path: String) -> TransportError {
        TransportError("address unix:\(path) is in use by another process")
    }

    private static func acquireLock(_ path: String) throws(TransportError) -> CInt {
        let lockPath = path + ".lock"
        // Again if the former holder removed the file after it was opened and before it was locked.
        for _ in 0..<16 {
            let lock = open(lockPath, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0o600)
            guard lock >= 0 else {
                let error = SystemError.last()
                if error.code == ENOENT {
                    throw TransportError(
                        "address unix:\(path) is in a directory that does not exist: create it first")
                }
                throw TransportError("address unix:\(path) cannot be locked by \(lockPath): \(error)")
            }
            guard flock(lock, LOCK_EX | LOCK_NB) == 0 else {
                let error = SystemError.last()
                RaftPlatform.close(lock)
                if error.code == EWOULDBLOCK { throw inUse(path) }
                throw TransportError(
                    "address unix:\(path) cannot be locked by \(lockPath): \(error.descriptionOnFile)")
            }
            if let held = FileIdentity(descriptor: lock), held == FileIdentity(lockPath) { return lock }
            RaftPlatform.close(lock)
        }
        throw inUse(path)
    }

    private static func releaseLock(_ lock: CInt, _ path: String) {
        // While it is locked, so that no other process has locked the removed file.
        if FileIdentity(descriptor: lock) == FileIdentity(path + ".lock") { unlink(path + ".lock") }
        RaftPlatform.close(lock)
    }
}

/// Removes the file before the listening channel closes, and releases the lock afterwards.
extension SocketFile: ChannelOutboundHandler {
    typealias OutboundIn = Never

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        remove()
        context.close(mode: mode, promise: promise)
    }

    func handlerRemoved(context: ChannelHandlerContext) { release() }
}

/// The identity of a file, which does not depend on its name.
private struct FileIdentity: Equatable {
    let device: dev_t
    let inode: ino_t
    let isSocket: Bool

    /// Nil if there is no such file. Does not follow symbolic links.
    init?(_ path: String) {
        var status = stat()
        guard lstat(path, &status) == 0 else { return nil }
        self.init(status)
    }

    init?(descriptor: CInt) {
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { return nil }
        self.init(status)
    }

    private init(_ status: stat) {
        device = status.st_dev
        inode = status.st_ino
        isSocket = status.st_mode & S_IFMT == S_IFSOCK
    }
}
