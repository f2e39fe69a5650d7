import FileStorage
import NIOHTTP1
import RaftCore
import RaftDaemon

@testable import HTTPService

// The modules of the guide "A daemon of your own". They are only compiled.

private let storage: RaftModule =
    .storage(
        "file",
        settings: [
            SettingKey("spareBytes", .bytes(in: 0...1 << 30), default: "1MiB", summary: "Room for purged entries")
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
