import NIOCore
import RaftCore
import RaftMembership
import TestHelpers
import Testing

@testable import ClientTestHelpers
@testable import RaftClient

/// Compares the encoding with golden files. They have the bytes that `ClientProtocol.md` specifies.
@Suite("The client protocol has the documented bytes")
struct ClientGoldenTests {
    static let id: UInt64 = 0x0807_0605_0403_0201

    @Test("A request has the bytes of its golden file, and is read back", arguments: Samples.requests.indices)
    func request(_ position: Int) throws {
        let (name, request) = Samples.requests[position]
        let bytes = Samples.bytes { ClientFrameEncoder.append(request, id: Self.id, to: &$0) }
        try HexFile.golden(name).expect(bytes)
        var decoder = ClientFrameDecoder()
        decoder.append(ByteBuffer(bytes: bytes))
        #expect(try decoder.nextFromClient() == .request(Self.id, request))
        #expect(decoder.heldBytes == 0)
    }

    @Test("An answer has the bytes of its golden file, and is read back", arguments: Samples.responses.indices)
    func response(_ position: Int) throws {
        let (name, response) = Samples.responses[position]
        let bytes = Samples.bytes { ClientFrameEncoder.append(response, id: Self.id, to: &$0) }
        try HexFile.golden(name).expect(bytes)
        var decoder = ClientFrameDecoder()
        decoder.append(ByteBuffer(bytes: bytes))
        #expect(try decoder.nextFromServer() == .response(Self.id, response))
        #expect(decoder.heldBytes == 0)
    }

    @Test("Requests and responses stay small, because each call copies them several times")
    func sizes() {
        #expect(MemoryLayout<ClientRequest>.size <= 80)
        #expect(MemoryLayout<ClientResponse>.size <= 64)
    }

    @Test("Hellos and the goodbye have the bytes of their golden files, and are read back")
    func handshake() throws {
        let client = ClientHello(maximumFrameLength: 0x0040_0000)
        var decoder = ClientFrameDecoder()
        var bytes = Samples.bytes { ClientFrameEncoder.append(client, to: &$0) }
        try HexFile.golden("client-hello").expect(bytes)
        decoder.append(ByteBuffer(bytes: bytes))
        #expect(try decoder.nextFromClient() == .hello(client))

        let operatorHello = ClientHello(maximumFrameLength: 0x0040_0000, isOperator: true)
        bytes = Samples.bytes { ClientFrameEncoder.append(operatorHello, to: &$0) }
        try HexFile.golden("client-hello-operator").expect(bytes)
        decoder.append(ByteBuffer(bytes: bytes))
        #expect(try decoder.nextFromClient() == .hello(operatorHello))

        let server = ServerHello(
            maximumFrameLength: 0x0040_1000, clusterName: "demo", machine: "keyvalue", node: 3, cluster: Samples.cluster
        )
        bytes = Samples.bytes { ClientFrameEncoder.append(server, to: &$0) }
        try HexFile.golden("server-hello").expect(bytes)
        decoder.append(ByteBuffer(bytes: bytes))
        #expect(try decoder.nextFromServer() == .hello(server))

        let goodbye = Goodbye(.stopping, "bye")
        bytes = Samples.bytes { ClientFrameEncoder.append(goodbye, to: &$0) }
        try HexFile.golden("goodbye").expect(bytes)
        decoder.append(ByteBuffer(bytes: bytes))
        #expect(try decoder.nextFromServer() == .goodbye(goodbye))
    }
}
