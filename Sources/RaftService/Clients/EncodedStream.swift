package import RaftCore

/// A stream of any state machine, with encoded answers and cursors. `OpenStream` describes the functions.
package protocol EncodedStream: Sendable {
    func nextEncoded(_ completion: @escaping @Sendable (Result<StreamPart<[UInt8], [UInt8]>, RaftError>) -> Void)
    func requestProgress()
    func close()
}

extension OpenStream: EncodedStream where Cursor == Machine.Query, Answer == Machine.Answer {
    package func nextEncoded(
        _ completion: @escaping @Sendable (Result<StreamPart<[UInt8], [UInt8]>, RaftError>) -> Void
    ) {
        next { result in
            completion(
                result.flatMap { part in
                    Result { try part.encoded(for: Machine.self) }
                        .mapError { RaftError(.refused, "a part of the stream cannot be encoded: \($0)") }
                })
        }
    }
}
