import RaftCore
import RaftPlatform

/// Sockets that the service manager has opened for this node, with their addresses in the node's settings. They stay
/// open while the node restarts, so that clients wait instead of being rejected.
struct InheritedSockets: Hashable, Sendable {
    var peers: [RaftAddress: Int32] = [:]
    var clients: [RaftAddress: Int32] = [:]
    /// The sockets of each gateway, by its name.
    var gateways: [String: [RaftAddress: Int32]] = [:]

    /// Matches sockets with the addresses in the node's settings.
    /// - Throws: `SettingsError` for a socket that the node would not use. Its clients would wait forever.
    init(_ sockets: [ServiceEnvironment.Socket], _ configuration: NodeSettings) throws(SettingsError) {
        guard sockets.isEmpty || Platform.supportsSystemd else {
            throw SettingsError("LISTEN_FDS is set, but socket activation needs Linux: unset it")
        }
        for socket in sockets {
            let bound = try Self.listeningAddress(socket)
            switch socket.name {
            case "peer":
                try Self.add(socket, at: bound, to: &peers, from: configuration.listen, key: "transport.listen")
            case "client":
                try Self.add(socket, at: bound, to: &clients, from: configuration.clientsListen, key: "clients.listen")
            default:
                let names = configuration.listeningGateways.map { "gateway-\($0.name)" }
                guard let position = names.firstIndex(of: socket.name) else {
                    throw SettingsError(
                        "the service manager passes socket \(bound) with the name “\(socket.name)”: its unit must have "
                            + (["peer", "client"] + names).map { "FileDescriptorName=\($0)" }.joined(separator: " or "))
                }
                let gateway = configuration.listeningGateways[position]
                try Self.add(
                    socket, at: bound, to: &gateways[gateway.name, default: [:]], from: gateway.listen,
                    key: gateway.key("listen"))
            }
            // Child processes must not inherit the socket.
            _ = fcntl(socket.descriptor, F_SETFD, FD_CLOEXEC)
        }
    }

    /// Adds a socket under the address that stands for it in the settings.
    private static func add(
        _ socket: ServiceEnvironment.Socket, at bound: RaftAddress, to sockets: inout [RaftAddress: Int32],
        from configured: [String], key: String
    ) throws(SettingsError) {
        let address = try find(bound, in: configured, key: key)
        guard sockets[address] == nil else {
            throw SettingsError(
                key: key,
                "contains \(address) once, but the service manager listens there on several sockets, one of them at "
                    + "\(bound): write the numeric address of each")
        }
        sockets[address] = socket.descriptor
    }

    private static func find(
        _ bound: RaftAddress, in configured: [String], key: String
    ) throws(SettingsError) -> RaftAddress {
        for text in configured {
            guard let address = try? RaftAddress(text) else { continue }
            if isSame(bound, address) { return address }
        }
        throw SettingsError(
            key: key,
            "does not contain \(bound), on which the service manager listens for this node: use the same address in "
                + "both, or mask the socket unit")
    }

    private static func isSame(_ bound: RaftAddress, _ configured: RaftAddress) -> Bool {
        if bound == configured { return true }
        switch (bound.kind, configured.kind) {
        // /var/run is a link to /run.
        case (.path(let one), .path(let other)): return canonical(one) == canonical(other)
        case (.tcp(let host, let port), .tcp(let name, let other)):
            guard port == other else { return false }
            return name == "localhost" ? host == "127.0.0.1" || host == "::1" : host == numeric(name)
        default: return false
        }
    }

    private static func canonical(_ path: String) -> String {
        guard let resolved = realpath(path, nil) else { return path }
        defer { free(resolved) }
        return String(cString: resolved)
    }

    /// Returns an address in its numeric form, because an IPv6 address can be written in several ways.
    private static func numeric(_ host: String) -> String {
        var bytes = [UInt8](repeating: 0, count: 16)
        guard inet_pton(AF_INET6, host, &bytes) == 1 else { return host }
        return text(of: bytes, AF_INET6) ?? host
    }

    private static func text(of bytes: [UInt8], _ family: Int32) -> String? {
        var text = [CChar](repeating: 0, count: Int(INET6_ADDRSTRLEN))
        guard inet_ntop(family, bytes, &text, socklen_t(text.count)) != nil else { return nil }
        return String(decoding: text.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    /// Returns the address on which a socket listens, from the kernel.
    private static func listeningAddress(
        _ socket: ServiceEnvironment.Socket
    ) throws(SettingsError) -> RaftAddress {
        func wrong(_ why: String) -> SettingsError {
            SettingsError("descriptor \(socket.descriptor), which the service manager passes, \(why)")
        }
        guard option(SO_TYPE, of: socket.descriptor) == Platform.streamSocket,
            option(SO_ACCEPTCONN, of: socket.descriptor) == 1
        else { throw wrong("is not a listening stream socket: its unit must have ListenStream= and Accept=no") }
        var storage = sockaddr_storage()
        var length = socklen_t(MemoryLayout<sockaddr_storage>.size)
        let result = withUnsafeMutablePointer(to: &storage) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { getsockname(socket.descriptor, $0, &length) }
        }
        let bytes = withUnsafeBytes(of: storage) { [UInt8]($0.prefix(Int(length))) }
        guard result == 0, let found = address(storage.ss_family, bytes) else {
            throw wrong("is not bound to a path, a name or an IP address")
        }
        return found
    }

    private static func address(_ family: sa_family_t, _ bytes: [UInt8]) -> RaftAddress? {
        func port() -> UInt16 { UInt16(bytes[2]) << 8 | UInt16(bytes[3]) }
        switch Int32(family) {
        case AF_UNIX where bytes.count > 3:
            let isAbstract = bytes[2] == 0
            let name = isAbstract ? bytes[3...] : bytes[2...].prefix { $0 != 0 }
            return try? RaftAddress((isAbstract ? "unix:@" : "unix:") + String(decoding: name, as: UTF8.self))
        case AF_INET where bytes.count >= 8:
            return text(of: [UInt8](bytes[4..<8]), AF_INET).flatMap { try? RaftAddress("tcp:\($0):\(port())") }
        case AF_INET6 where bytes.count >= 24:
            return text(of: [UInt8](bytes[8..<24]), AF_INET6).flatMap { try? RaftAddress("tcp:[\($0)]:\(port())") }
        default: return nil
        }
    }

    private static func option(_ name: Int32, of descriptor: Int32) -> Int32? {
        var value: Int32 = 0
        var length = socklen_t(MemoryLayout<Int32>.size)
        return getsockopt(descriptor, SOL_SOCKET, name, &value, &length) == 0 ? value : nil
    }
}
