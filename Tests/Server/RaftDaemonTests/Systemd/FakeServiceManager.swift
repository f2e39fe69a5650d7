import Glibc
import RaftCore
import RaftNetwork
import RaftPlatform
import RaftTransportUnix
import Synchronization

@testable import RaftDaemon

/// A fake systemd: a datagram socket that receives the messages of a service.
final class FakeServiceManager: Sendable {
    let path: String
    private let descriptor: CInt
    private let received = Mutex<[String]>([])

    init(in directory: String) throws {
        path = directory + "/notify"
        let type = CInt(SOCK_DGRAM.rawValue) | CInt(SOCK_NONBLOCK.rawValue)
        descriptor = socket(AF_UNIX, type, 0)
        guard UnixSocketAddress(path, isAbstract: false).withSockAddr({ bind(descriptor, $0, $1) }) == 0 else {
            throw DaemonError(.failed, "\(path) cannot be bound")
        }
    }

    deinit { close(descriptor) }

    /// All messages until now.
    var messages: [String] {
        received.withLock { received in
            var bytes = [UInt8](repeating: 0, count: 4096)
            while true {
                let count = recv(descriptor, &bytes, bytes.count, 0)
                guard count >= 0 else { return received }
                received.append(String(decoding: bytes[..<count], as: UTF8.self))
            }
        }
    }

    /// Waits for a message that matches, until the time limit of the suite.
    func wait(for message: String, count: Int = 1) async throws {
        try await until { self.messages.filter { $0.hasPrefix(message) }.count >= count }
    }
}

/// Waits until `condition` is true, or until the time limit of the suite. Lets other threads run between two checks; no
/// result depends on the duration.
func until(_ condition: () -> Bool) async throws {
    while !condition() { try await Task.sleep(for: .milliseconds(1)) }
}

/// Blocks a state machine until it is opened.
final class Gate: Sendable {
    private struct State {
        var isOpen = true
        var waiting = 0
    }

    private let state = Monitor(State())

    var isOpen: Bool {
        get { state.withLock { $0.isOpen } }
        set {
            state.withLock { $0.isOpen = newValue }
            state.signal()
        }
    }

    /// Whether a state machine waits at the gate.
    var isHolding: Bool { state.withLock { $0.waiting > 0 } }

    func pass() {
        state.withLock { $0.waiting += 1 }
        state.wait { $0.isOpen ? .done(()) : .wait }
        state.withLock { $0.waiting -= 1 }
    }
}

/// A state machine that waits at its gate for each command, and returns the command.
struct GatedMachine: StateMachine {
    let gate: Gate

    mutating func apply(_ command: [UInt8], at entry: EntryPosition) throws -> [UInt8] {
        gate.pass()
        return command
    }
    static func encodeCommand(_ command: [UInt8], into bytes: inout [UInt8]) { bytes += command }
    static func decodeCommand(_ bytes: UnsafeRawBufferPointer) -> [UInt8] { [UInt8](bytes) }
    static func encodeOutput(_ output: [UInt8], into bytes: inout [UInt8]) { bytes += output }
    static func decodeOutput(_ bytes: UnsafeRawBufferPointer) -> [UInt8] { [UInt8](bytes) }
    func answer(_ query: [UInt8]) -> [UInt8] { query }
}

/// Returns a socket that listens at `path`, as a systemd socket unit provides it.
func listeningSocket(at path: String) throws -> CInt {
    let descriptor = socket(AF_UNIX, CInt(SOCK_STREAM.rawValue), 0)
    guard UnixSocketAddress(path, isAbstract: false).withSockAddr({ bind(descriptor, $0, $1) }) == 0,
        listen(descriptor, 16) == 0
    else { throw DaemonError(.failed, "\(path) cannot be listened on") }
    return descriptor
}
