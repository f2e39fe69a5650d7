#if Etcd
import NIOCore
import RaftKeyValue
import SwiftProtobuf
import Testing

@testable import RaftEtcd

@Suite("Replies that are written directly")
struct ReplyWriterTests {
    @Test(
        "Results and events have the bytes that SwiftProtobuf gives them",
        arguments: [0, 1, 127, 128, 1 << 14, 1 << 56, .max, -1] as [Int64], [0, 127, 128, 20_000])
    func bytes(number: Int64, size: Int) throws {
        let header = PBHeader.with {
            $0.clusterID = .max
            $0.memberID = UInt64(bitPattern: number)
            $0.raftTerm = 9
        }
        let item = KeyValueItem(
            key: [1, 2], value: .init(repeating: 7, count: size), createRevision: 3, modRevision: number, version: 5,
            lease: LeaseID(number: number &* 3))
        let items = [item, KeyValueItem(key: [])]
        let range = RangeResult(revision: number, items: items, count: size, more: size > 0)
        let put = PutResult(revision: number, previous: size > 0 ? item : nil)
        let delete = DeleteResult(revision: number, deleted: size, previous: items)
        let inner = TransactionResult(revision: number, succeeded: false, results: [.put(put)])
        let results: [OperationResult] = [.range(range), .put(put), .delete(delete), .transaction(inner)]

        func check(_ result: some KeyValueReply) throws {
            let expected = try Format.grpc.encode(result.message(with: header))
            let written = ReplyWriter.frame { result.write(to: &$0, with: header) }
            #expect(written == expected)
        }
        try check(range)
        try check(put)
        try check(delete)
        try check(TransactionResult(revision: number, succeeded: true, results: results))

        let events = [KeyValueEvent(.put, item), KeyValueEvent(.delete, items[1], previous: item)]
        var reply = PBWatchReply()
        reply.header = header.at(11)
        reply.watchID = number
        reply.events = events.map(PBEvent.init)
        let expected = try Format.grpc.encode(reply)
        #expect(EventList(events).frame(for: number, at: 11, with: header) == expected)
    }
}
#endif
