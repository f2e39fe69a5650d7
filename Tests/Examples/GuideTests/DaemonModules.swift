import FileStorage
import NIOHTTP1
import RaftCore
import RaftDaemon

@testable import HTTPService

// The modules of the guides to daemons and gateways. They are only compiled.

private let storage: RaftModule =
    .storage(
        "file",
        settings: [
            SettingKey("spareBytes", .bytes(in: 0...1 << 30), default: "1MiB", summary: "Space for purged entries")
        ]
    ) { context in
        .file(at: try context.dataDirectory(), spareBytes: try context.bytes("spareBytes"))
    }

private let port = SettingKey("port", .integer(in: 1...65535), summary: "The TCP port")

private let gateway: RaftModule =
    .gatewayService("http", settings: [port], machine: Counter.self) { context, counter in
        HTTPServer(port: try context.integer("port"), maximumConnections: context.maximumConnections) {
            guard context.gatewayIsOpen else { return Response(status: .serviceUnavailable, text: "ask another node") }
            return await CounterAPI(counter: counter).answer($0)
        }
    }

// Stand-ins for the parts of swift-service-discovery that the adapter uses. The package does not depend on it.
protocol ServiceDiscovery: AnyObject {
    associatedtype Service: Hashable
    associatedtype Instance: Hashable
    func lookup(_ service: Service) async throws -> [Instance]
}

struct HostPort: Hashable {
    let host: String
    let port: Int
}

private final class Registry: ServiceDiscovery, Sendable {
    func lookup(_ service: String) -> [HostPort] { [] }
}

private let registry = Registry()

struct RegistryDiscovery<Backend: ServiceDiscovery & Sendable>: Discovery
where Backend.Service == String, Backend.Instance == HostPort {
    let backend: Backend
    let service: String

    func addresses() async throws -> [String] {
        try await backend.lookup(service).map {
            $0.host.contains(":") ? "tcp:[\($0.host)]:\($0.port)" : "tcp:\($0.host):\($0.port)"
        }
    }
}

private let discovery: RaftModule =
    .discovery("registry", settings: [SettingKey("service", .name, summary: "The name in the registry")]) { context in
        RegistryDiscovery(backend: registry, service: try context.text("service"))
    }
