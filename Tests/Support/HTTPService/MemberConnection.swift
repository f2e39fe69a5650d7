import NIOCore
import NIOHTTP1
import NIOWebSocket
import RaftTransportWebSocket
import ServiceLifecycle

/// A WebSocket that another member has opened to the HTTP port of the service.
struct MemberConnection: Sendable {
    let transport: WebSocketTransport
    let admission: WebSocketTransport.Admission
    let socket: NIOAsyncChannel<WebSocketFrame, WebSocketFrame>

    /// Returns the upgrader for one connection of the HTTP server. It upgrades only the request of a member.
    static func upgrader(for channel: any Channel, of transport: WebSocketTransport)
        -> NIOTypedWebSocketServerUpgrader<Accepted>
    {
        let admission = NIOLoopBoundBox<WebSocketTransport.Admission?>(nil, eventLoop: channel.eventLoop)
        return NIOTypedWebSocketServerUpgrader(
            shouldUpgrade: { channel, request in
                admission.value = transport.authenticate(
                    path: request.uri, authorization: request.headers.first(name: "Authorization"),
                    from: channel.remoteAddress?.ipAddress)
                return channel.eventLoop.makeSucceededFuture(admission.value == nil ? nil : HTTPHeaders())
            },
            upgradePipelineHandler: { channel, _ in
                channel.eventLoop.makeCompletedFuture {
                    guard let admission = admission.value else { throw ChannelError.operationUnsupported }
                    return .member(
                        MemberConnection(transport: transport, admission: admission, socket: try wrap(channel)))
                }
            })
    }

    /// Passes the connection to the node, until one of them closes it, or the process is to stop.
    func serve() async throws {
        try await socket.executeThenClose { frames, output in
            let payloads = try frames.prefix { $0.opcode != .connectionClose }.compactMap { frame -> ByteBuffer? in
                switch frame.opcode {
                case .binary, .continuation: return frame.unmaskedData
                case .ping: try await output.write(WebSocketFrame(fin: true, opcode: .pong, data: frame.unmaskedData))
                case .pong: break
                default: throw UnexpectedFrame(opcode: frame.opcode)
                }
                return nil
            }
            // The node still hands its leadership over afterwards, on the connections that it has opened itself.
            await cancelWhenGracefulShutdown {
                await transport.serve(admission, inbound: payloads) { bytes in
                    try await output.write(WebSocketFrame(fin: true, opcode: .binary, data: bytes))
                }
            }
        }
    }
}

private struct UnexpectedFrame: Error {
    let opcode: WebSocketOpcode
}
