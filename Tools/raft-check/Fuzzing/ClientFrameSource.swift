import NIOCore
import RaftClient
import RaftCore
import RaftKeyValue
import RaftMembership
import RaftTesting
import RaftTracing

/// A source of client requests of all kinds.
struct ClientFrameSource: FrameSource {
    func update(with status: RaftStatus) {}

    func hello(for node: RaftStatus, on connection: Int) -> [UInt8] {
        bytes { ClientFrameEncoder.append(ClientHello(maximumFrameLength: 1 << 26), to: &$0) }
    }

    func frame(for node: RaftStatus, on connection: Int, using random: inout SeededRandom) throws -> [UInt8] {
        let request = ClientRequest(try kind(using: &random))
        let number = UInt64.random(in: 1...1000, using: &random)
        return bytes { ClientFrameEncoder.append(request, id: number, to: &$0) }
    }

    private func kind(using random: inout SeededRandom) throws -> ClientRequest.Kind {
        let session = SessionID(index: LogIndex(.random(in: 1...1000, using: &random)), nonce: 1)
        let consistency = ReadConsistency(rawValue: .random(in: 1...5, using: &random))
        switch Int.random(in: 0...27, using: &random) {
        case 0, 1, 2, 6, 7, 8, 10, 11: return .call(call(using: &random))
        case 22:
            let key = String(repeating: "k", count: .random(in: 1...255, using: &random))
            return .proposeWithKey(try command(using: &random), try IdempotencyKey(key))
        case 3: return .openSession
        case 4: return .closeSession(session)
        case 5:
            let call = SessionCall(session: session, serial: 1, lowestUnanswered: 1)
            return .proposeInSession(try command(using: &random), call)
        case 9:
            let backup = BackupID(node: NodeID(.random(in: 0...4, using: &random)), number: 1)
            return .backupChunk(backup, offset: 0, count: .max)
        case 23: return .entries(from: LogIndex(.random(in: 0...2000, using: &random)))
        case 24: return .gateway(GatewayRequest(gateway: "etcd", role: .operate, body: [1]))
        case 25: return .cancel(.random(in: 0...20, using: &random))
        case 12: return .unsupported(0x3E)
        case 13: return .query(try KeyValueQuery.get(key: key(using: &random)).encoded(), consistency)
        case 14: return .query(try KeyValueQuery.range(RangeRequest(.all)).encoded(), consistency)
        case 15: return .translate(Array("[[[{".utf8), .command)
        case 16: return .logTime(consistency)
        case 17, 18: return .openStream(try KeyValueQuery.get(key: key(using: &random)).encoded(), consistency)
        case 19: return .nextStreamPart(.random(in: 0...4, using: &random))
        case 20: return .streamProgress(.random(using: &random) ? nil : .random(in: 1...4, using: &random))
        case 21: return .closeStream(.random(in: 0...4, using: &random))
        default: return .propose(try command(using: &random))
        }
    }

    /// Returns a call of an operator. A part of its JSON may be a value that is out of range, or of another type.
    private func call(using random: inout SeededRandom) -> EncodedCall {
        let calls = [
            (GetStatus.name, "{}"), (GetMembers.name, "{}"), (GetMetrics.name, "{}"), (GetClusterView.name, "{}"),
            (RequestDigests.name, "{}"), ("unknown", "{}"),
            (Bootstrap.name, #"{"members":[{"node":?,"address":"unix:/nowhere"}]}"#),
            (Bootstrap.name, #"{"members":?}"#), (TakeSnapshot.name, #"{"compacts":?,"needsLeader":false}"#),
            (BeginBackup.name, #"{"isStale":?}"#), (SetTraceLevel.name, #"{"level":?,"module":?}"#),
            (ReportArchive.name, #"{"cluster":{"high":1,"low":?},"stored":?,"restorable":?,"failure":?}"#),
            (ReadRecording.name, #"{"first":?}"#), (SwitchLibrary.name, #"{"library":?}"#),
            (TransferLeadership.name, #"{"node":?}"#),
            (ChangeMembership.name, #"{"operations":[{"setVoters":{"nodes":?}}],"expected":{"term":?,"index":?}}"#),
        ]
        let values = [
            "0", "1", "1", "true", "true", "false", "null", "-1", "1e999", "0.5", "[]", "[0,0]", "{}", #""""#,
            #""\ud800""#, "\(UInt64.max)", "\(UInt64.max)0", "\(UInt64(1) << 62)", String(repeating: "[", count: 9000),
        ]
        let (name, template) = calls[Int.random(in: calls.indices, using: &random)]
        let body = template.map { $0 == "?" ? values[Int.random(in: values.indices, using: &random)] : String($0) }
        return EncodedCall(name: name, body: Array(body.joined().utf8))
    }

    /// Returns one of a few keys, so that the state stays small. The verifying client uses other keys.
    private func key(using random: inout SeededRandom) -> [UInt8] {
        Array("fuzz-\(Int.random(in: 0..<20, using: &random))".utf8)
    }

    private func command(using random: inout SeededRandom) throws -> [UInt8] {
        let key = key(using: &random)
        let count = 1 << Int.random(in: 0...16, using: &random)
        let value = [UInt8](repeating: 1, count: count)
        let command: KeyValueCommand =
            switch Int.random(in: 0...9, using: &random) {
            case 0: .delete(key: key)
            case 1: .compareAndSet(key: key, expected: nil, new: value)
            case 2: .revoke(LeaseID(rawValue: Int64(count)))
            case 3: .tick
            case 4: .keepAlive((0..<min(count, KeyValueLimits.batchCount)).map { LeaseID(rawValue: Int64($0)) })
            case 5: .grant(LeaseID(rawValue: Int64(count)), timeToLive: .seconds(count % 7))
            case 6: .put(key: key, value: value, lease: LeaseID(rawValue: Int64(count)))
            default: .put(key: key, value: value)
            }
        return try command.encoded()
    }

    func consequence(of frame: [UInt8]) -> FrameConsequence {
        var decoder = ClientFrameDecoder()
        decoder.maximumLength = .max
        decoder.append(ByteBuffer(bytes: frame))
        guard let message = try? decoder.nextFromClient() else { return .unreadable }
        guard case .request(_, let request) = message else { return .harmless }
        switch request.kind {
        // Clients have the right to change the members and the leader, and to lower the trace level.
        case .call(let call): return Self.isHarmful(call) ? .harmful : .harmless
        case .propose(let command), .proposeInSession(let command, _), .proposeWithKey(let command, _):
            let command = try? command.withUnsafeBytes { try KeyValueCommand(decoding: $0) }
            return command.map(Self.reachesOtherKeys) == true ? .harmful : .harmless
        default: return .harmless
        }
    }

    private static func isHarmful(_ call: EncodedCall) -> Bool {
        switch call.name {
        case ChangeMembership.name: (try? call.decode(as: ChangeMembership.self)) != nil
        case TransferLeadership.name: (try? call.decode(as: TransferLeadership.self)) != nil
        case SetTraceLevel.name: (try? call.decode(as: SetTraceLevel.self))?.level ?? .info < .info
        default: false
        }
    }

    /// Returns whether a command, which may be a corrupt one, can remove or refuse the keys of the verifying client.
    private static func reachesOtherKeys(_ command: KeyValueCommand) -> Bool {
        switch command {
        case .setLimits, .checked: true
        case .delete(let delete): !delete.span.isSingleKey
        case .transaction(let transaction):
            (transaction.success + transaction.failure).contains { operation in
                switch operation {
                case .delete, .transaction: true
                case .put, .range: false
                }
            }
        default: false
        }
    }

    private func bytes(_ write: (inout ByteBuffer) -> Void) -> [UInt8] {
        var buffer = ByteBuffer()
        write(&buffer)
        return Array(buffer.readableBytesView)
    }
}
