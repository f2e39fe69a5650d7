import RaftPlatform

/// A connection to a gateway that sends requests as a browser does.
final class BrowserConnection {
    enum Answer { case status(Int), closed, timedOut }

    private let descriptor: CInt

    /// Connects; nil if no socket listens at the port of the endpoint.
    init?(to endpoint: TestEndpoint) {
        guard let descriptor = endpoint.connect() else { return nil }
        self.descriptor = descriptor
    }

    deinit { close(descriptor) }

    /// Sends a request, and waits for the next status line.
    func ask(origin: String?, timeout: Duration) async -> Answer {
        let header = origin.map { "Origin: \($0)\r\n" } ?? ""
        let request = "HEAD / HTTP/1.1\r\nHost: 127.0.0.1\r\n\(header)\r\n"
        guard send(descriptor, request, request.utf8.count, CInt(MSG_NOSIGNAL)) >= 0 else { return .closed }
        var text = ""
        var answer: Answer?
        _ = await wait(atMost: timeout) {
            answer = answer ?? receive(into: &text)
            return answer != nil
        }
        return answer ?? .timedOut
    }

    private func receive(into text: inout String) -> Answer? {
        var bytes = [UInt8](repeating: 0, count: 4096)
        let count = recv(descriptor, &bytes, 4096, CInt(MSG_DONTWAIT))
        guard count > 0 else { return count < 0 && (errno == EAGAIN || errno == EINTR) ? nil : .closed }
        text = String(text.suffix(16)) + String(decoding: bytes[..<count], as: UTF8.self)
        return text.firstMatch(of: #/HTTP/1\.[01] ([0-9]{3})/#).flatMap { Int($0.1) }.map { .status($0) }
    }
}
