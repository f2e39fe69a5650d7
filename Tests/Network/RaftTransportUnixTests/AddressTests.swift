import RaftCore
import Testing

@Suite("Addresses as text")
struct AddressTests {
    @Test(
        "An address is written as it was read",
        arguments: [
            "unix:/run/raftd/1.sock", "unix:counter/1.sock", "unix:@raft-1", "tcp:127.0.0.1:7101", "tcp:[::1]:7101",
            "tcp:node-1.example.org:7101", "tcp:0.0.0.0:0", "tcp:[fe80::1%eth0]:65535",
            "unix:/" + String(repeating: "x", count: 106),
        ])
    func roundTrip(text: String) throws {
        #expect(try RaftAddress(text).description == text)
    }

    @Test(
        "The form of a URL means the same",
        arguments: [("tcp://a:1", "tcp:a:1"), ("TCP://[::1]:1/", "tcp:[::1]:1"), ("unix:///run/a", "unix:/run/a")])
    func url(text: String, same: String) throws { #expect(try RaftAddress(text).description == same) }

    @Test(
        "Host, port and path can be read",
        arguments: [
            ("tcp:127.0.0.1:7101", "127.0.0.1", 7101, nil), ("tcp:[::1]:0", "::1", 0, nil),
            ("unix:/run/1.sock", nil, nil, "/run/1.sock"), ("unix:@raft-1", nil, nil, "@raft-1"),
        ] as [(String, String?, Int?, String?)])
    func parts(text: String, host: String?, port: Int?, path: String?) throws {
        let address = try RaftAddress(text)
        #expect(address.path == path)
        #expect(address.host == host && address.port == port)
    }

    @Test(
        "Control characters are rejected, and escaped in the error",
        arguments: [
            ("unix:/a\0b", "unix:/a\\u{0}b"), ("unix:/\u{1B}[2J", "unix:/\\u{1b}[2J"), ("unix:@a\nb", "unix:@a\\nb"),
            ("unix:/a\u{202E}b", "unix:/a\\u{202e}b"), ("tcp:a\r:1", "tcp:a\\r:1"),
        ])
    func controls(text: String, shown: String) {
        let error = #expect(throws: TransportError.self) { try RaftAddress(text) }
        #expect(error?.message == "address “\(shown)” contains a control character: remove it")
    }

    @Test(
        "A wrong address causes a one-line error",
        arguments: [
            ("/run/raftd/1.sock", "does not begin with unix: or tcp:"),
            ("", "does not begin with unix: or tcp:"),
            ("unix:", "has no path"),
            ("unix:@", "has no path"),
            ("unix:/" + String(repeating: "x", count: 107), "has a path of 108 bytes, and the kernel allows 107"),
            ("tcp:127.0.0.1", "has no port: write tcp:HOST:PORT"),
            ("tcp:127.0.0.1:", "has no port from 0 to 65535"),
            ("tcp:127.0.0.1:65536", "has no port from 0 to 65535"),
            ("tcp:127.0.0.1:+1", "has no port from 0 to 65535"),
            ("tcp:localhost", "has no port"),
            ("tcp:::1:7101", "is ambiguous: write tcp:[IPV6-ADDRESS]:PORT"),
            ("tcp:[]:7101", "has no IPv6 address"),
            ("tcp:[127.0.0.1]:7101", "has no IPv6 address"),
            ("tcp::7101", "has no host"),
            ("tcp:a b:7101", "has a host that is neither a name nor an IP address"),
            ("memory:a", "belongs to the in-process transport"),
        ])
    func wrong(text: String, reason: String) {
        let error = #expect(throws: TransportError.self) { try RaftAddress(text) }
        let message = error?.message ?? ""
        #expect(message.contains(reason) && message.contains("“\(text)”") && !message.contains("\n"))
    }
}
