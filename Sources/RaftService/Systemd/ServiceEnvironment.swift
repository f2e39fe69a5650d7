import RaftPlatform

/// The data that the service manager passes to this process: where to report the node's state (sd_notify(3)), the
/// watchdog timeout (sd_watchdog_enabled(3)), and open sockets (sd_listen_fds(3)).
package struct ServiceEnvironment: Hashable, Sendable {
    /// A socket that the service manager has opened for this process.
    package struct Socket: Hashable, Sendable {
        package var descriptor: Int32
        /// The purpose of the socket: `peer`, `client` or `gateway-NAME`.
        package var name: String

        package init(descriptor: Int32, name: String) {
            self.descriptor = descriptor
            self.name = name
        }
    }

    /// The path of the datagram socket for messages, or `@` and an abstract name; nil if no service manager expects
    /// messages.
    package var notifySocket: String?
    /// The watchdog timeout in nanoseconds; nil without a watchdog.
    package var watchdogInterval: UInt64?
    package var sockets: [Socket]

    /// Creates an environment. The default is a process without a service manager.
    package init(notifySocket: String? = nil, watchdogInterval: UInt64? = nil, sockets: [Socket] = []) {
        self.notifySocket = notifySocket
        self.watchdogInterval = watchdogInterval
        self.sockets = sockets
    }

    /// The number of the first inherited descriptor (`SD_LISTEN_FDS_START`).
    private static let firstDescriptor: Int32 = 3
    private static let mostDescriptors: Int32 = 1024

    /// Reads the environment variables of a process.
    /// - Parameters:
    ///   - variables: The environment variables. Values that are meant for another process, for example a parent, are
    ///     ignored.
    ///   - process: The id of this process; nil to ask the system.
    package init(variables: [String: String], process: Int32? = nil) {
        let process = process ?? getpid()
        self.init()
        if let path = variables["NOTIFY_SOCKET"], !path.isEmpty { notifySocket = path }
        if let text = variables["WATCHDOG_USEC"], let microseconds = UInt64(text), microseconds > 0,
            variables["WATCHDOG_PID"].map({ Int32($0) == process }) ?? true
        {
            // The limit of a century prevents an overflow.
            watchdogInterval = min(microseconds, 3_000_000_000_000_000) * 1000
        }
        if let text = variables["LISTEN_PID"], Int32(text) == process,
            let count = variables["LISTEN_FDS"].flatMap({ Int32($0) }), (1...Self.mostDescriptors).contains(count)
        {
            let names = (variables["LISTEN_FDNAMES"] ?? "").split(separator: ":", omittingEmptySubsequences: false)
            sockets = (0..<count).map { position in
                let name = Int(position) < names.count ? String(names[Int(position)]) : ""
                return Socket(descriptor: Self.firstDescriptor + position, name: name)
            }
        }
    }
}
