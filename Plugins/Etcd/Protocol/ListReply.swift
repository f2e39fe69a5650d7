#if Etcd
import NIOCore
import RaftKeyValue
import SwiftProtobuf

/// The size that the reply of a job of the worker may have.
struct ReplyBudget {
    /// The size of the encoded list at which a reply takes no further page.
    let bytes: Int
    /// Whether that is less than usual, because other replies are unsent. A job that then throws
    /// ``EtcdError/replyTooLarge`` is retried when buffer space is free.
    var isReduced = false

    /// The factor by which a reply that is made in one piece may take more memory than its items.
    static var copyFactor: Int { 8 }

    /// The size of the items of a reply that is made in one piece.
    var itemBytes: Int { bytes / Self.copyFactor }
}

/// A reply with a long list, which is encoded page by page. It needs little more memory than its encoded bytes.
struct ListReply {
    typealias Step = Worker.Step<[ByteBuffer]>

    private let format: Format
    private let budget: ReplyBudget
    private var pieces: [ByteBuffer] = []
    /// The encoded size of the list so far.
    private(set) var bytes = 0

    /// - Parameter format: That of a call with one reply.
    init(_ format: Format, in budget: ReplyBudget) {
        self.format = format
        self.budget = budget
    }

    var isFull: Bool { bytes >= budget.bytes }

    /// Adds the elements of a reply in which only the list is set.
    mutating func add(_ page: some Message) throws {
        var piece: ArraySlice<UInt8>
        if format == .grpc {
            // Protobuf joins the lists of messages that follow each other.
            piece = ArraySlice(try page.serializedBytes(partial: true) as [UInt8])
        } else {
            // `{"name":[A,B]}` becomes `,"name":[A,B` as the first page, and `,A,B` as a later one.
            let text = try Format.json(of: page)
            guard let bracket = text.firstIndex(of: UInt8(ascii: "[")) else { return }
            piece = text[(pieces.isEmpty ? 0 : bracket)...].dropLast(2)
            piece[piece.startIndex] = UInt8(ascii: ",")
        }
        pieces.append(ByteBuffer(bytes: piece))
        bytes += piece.count
    }

    /// Adds one page of a range. Further steps add the others, until the reply is full.
    /// - Parameters:
    ///   - count: The count of the first page; nil if this is the first.
    ///   - rest: Returns the reply without its list. It gets the result without items, and whether the list lacks some
    ///     that the request has asked for; or the error of a read.
    func addPage<Reply: Message>(
        of request: RangeRequest, in machine: KeyValueMachine, count: Int? = nil,
        as page: @escaping @Sendable ([PBItem]) -> Reply,
        rest: @escaping @Sendable (Result<(result: RangeResult, isCut: Bool), any Error>) throws -> Reply
    ) throws -> Step {
        // Each page in another order would sort all keys again, so such a range is one page.
        let isPaged = request.sortTarget == .key
        var result: RangeResult
        do {
            result = try machine.range(request, cutAt: isPaged ? KeyValueLimits.pageBytes : budget.itemBytes)
        } catch {
            return .done(try finish(with: rest(.failure(error))))
        }
        var list = self
        try list.add(page(result.items.map(PBItem.init)))
        let count = count ?? result.count
        let next = request.next(after: result)
        if let next, isPaged, !list.isFull {
            return .paused(bytes: list.bytes) { [list] in
                try list.addPage(of: next, in: machine, count: count, as: page, rest: rest)
            }
        }
        if next != nil, budget.isReduced { throw EtcdError.replyTooLarge }
        result.items = []
        result.count = count
        return .done(try list.finish(with: rest(.success((result, next != nil)))))
    }

    /// Returns the bytes of the whole reply.
    /// - Parameter rest: The reply with its header, and without the list.
    func finish(with rest: some Message) throws -> [ByteBuffer] {
        guard format == .grpc else {
            let head = ByteBuffer(bytes: try Format.json(of: rest).dropLast())
            return [head] + pieces + [ByteBuffer(string: pieces.isEmpty ? "}" : "]}")]
        }
        var head = try format.encode(rest)
        head.setInteger(UInt32(head.readableBytes - 5 + bytes), at: 1)
        return [head] + pieces
    }
}
#endif
