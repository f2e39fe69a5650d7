import NIOCore
import NIOEmbedded
import Testing

@testable import RaftDaemon

@Suite("The daemon keeps web pages from gateways")
struct WebPageGuardTests {
    /// Sends a text in two reads, and returns the bytes that reach the gateway, and those that the client gets.
    private func send(_ text: String, splitAt split: Int) throws -> (passed: String, answer: String, isOpen: Bool) {
        let channel = EmbeddedChannel(handler: WebPageGuard { _ in })
        try channel.connect(to: SocketAddress(unixDomainSocketPath: "/here")).wait()
        let bytes = Array(text.utf8)
        for part in [bytes[..<split], bytes[split...]] { try channel.writeInbound(ByteBuffer(bytes: part)) }
        var passed = ""
        while let part = try channel.readInbound(as: ByteBuffer.self) { passed += String(buffer: part) }
        let answer = try channel.readOutbound(as: ByteBuffer.self) ?? ByteBuffer()
        channel.embeddedEventLoop.advanceTime(by: .seconds(1))
        return (passed, String(buffer: answer), channel.isActive)
    }

    @Test("The body of a request with an Origin never reaches the gateway (N3)", arguments: ["Origin", "oRIGIN"])
    func rejected(name: String) throws {
        let request = "POST /a?b HTTP/1.1\r\nHost: a\r\nOrigi: b\r\n\(name): null\r\n\r\nSET a b\n"
        for split in 0...request.utf8.count {
            let result = try send(request, splitAt: split)
            #expect(result.answer.hasPrefix("HTTP/1.1 403 ") && !result.passed.contains("SET") && !result.isOpen)
        }
    }

    @Test(
        "Other requests and other protocols pass at once",
        arguments: [
            "POST / HTTP/1.1\r\nHost: proxy.example\r\nX-Origin: a\r\nOriginal: origin:\r\n\r\nOrigin: a\r\n",
            "GET /a\nOrigin: a\n", "SET a b\nOrigin: a\n", "PRI * HTTP/2.0\r\nOrigin: a", "\0\u{1}", "PING",
        ])
    func passed(text: String) throws {
        for split in 0...text.utf8.count {
            let result = try send(text, splitAt: split)
            #expect(result.passed == text && result.answer.isEmpty && result.isOpen)
        }
    }
}
