#if Etcd
import Crypto
import NIOCore
import RaftCore
import RaftKeyValue

extension KeyValueMachine {
    /// Returns the hash of HashKV, which covers the items and their history up to a revision.
    ///
    /// Operators compare it between members, so it must be equal on all of them, also during a rolling upgrade. It
    /// need not equal etcd's, which depends on etcd's file format. Members of release 0.1.0 know only a hash that costs
    /// several times as much, so the cheaper one begins at feature level 2, which excludes them (rule L13).
    func hashKV(at revision: Revision, featureLevel: Int) throws -> UInt32 {
        featureLevel >= 2 ? try checksum(at: revision) : try digestOfMessages(at: revision)
    }

    /// Returns the first bytes of the SHA-256 of the items at a revision, and of the events up to it, as protobuf.
    private func digestOfMessages(at revision: Revision) throws -> UInt32 {
        var digest = SHA256()
        func add(_ fields: (inout ReplyWriter) -> Void) {
            ReplyWriter.encode(fields).withUnsafeReadableBytes { digest.update(bufferPointer: $0) }
        }
        var request: RangeRequest? = RangeRequest(.all, revision: revision)
        while let current = request {
            let page = try range(current)
            add { writer in
                for item in page.items.reversed() { writer.write(fieldsOf: item) }
            }
            request = current.next(after: page)
        }
        var next = compactedRevision + 1
        while next <= revision {
            try QueryCancellation.check()
            let page = try events(in: .all, from: next, withPrevious: false, cutAt: KeyValueLimits.pageBytes)
            add { writer in
                for event in page.events.reversed() where event.revision <= revision { writer.write(fieldsOf: event) }
            }
            next = page.next
        }
        return Array(digest.finalize()).prefix(4).reduce(0) { $0 << 8 | UInt32($1) }
    }
}
#endif
