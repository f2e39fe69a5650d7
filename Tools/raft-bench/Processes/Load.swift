import RaftClient
import RaftCore
import RaftKeyValue

/// The work of the clients of a cluster of processes.
struct Load: Sendable {
    /// The source of the requests.
    struct Requests: Sendable {
        /// Returns the request with a number. The first has the number 0.
        let make: @Sendable (_ number: Int, _ choice: inout OperationChoice) throws -> ClientRequest
        var readRatio = 0.0
    }

    var clients: Int
    var requests: Requests
    /// The number of requests that all clients together start in a second, or nil if each starts its next one at once.
    var rate: Double?
    /// The number of requests after which the load ends, even if its schedule does not.
    var count = Int.max
    /// Whether a request that has failed is sent again, unless none has succeeded for 30 seconds.
    var retries = false
    /// Whether all clients share one connection, and not a few.
    var hasOneConnection = false

    /// Returns a key. All keys have the same length, so that all operations cost the same.
    static func key(_ number: Int) -> [UInt8] {
        var key = firstKey
        var rest = number
        var position = key.count
        while rest > 0 {
            position -= 1
            key[position] += UInt8(rest % 10)
            rest /= 10
        }
        return key
    }

    private static let firstKey = [UInt8]("key-000000000000".utf8)
}

extension Load.Requests {
    /// Returns puts and gets of random keys.
    static func random(_ parameters: BenchParameters) -> Self {
        let keys = UInt64(parameters.keys)
        let value = [UInt8](repeating: UInt8(ascii: "v"), count: parameters.size)
        return Self(
            make: { _, choice in
                let key = Load.key(Int(choice.next() % keys))
                return choice.nextIsRead()
                    ? .query(try KeyValueQuery.get(key: key).encoded(), .linearizable)
                    : .propose(try KeyValueCommand.put(key: key, value: value).encoded())
            }, readRatio: parameters.readRatio)
    }

    /// Returns puts of all keys in turn.
    static func filling(_ parameters: BenchParameters) -> Self {
        let keys = parameters.keys
        let value = [UInt8](repeating: UInt8(ascii: "v"), count: parameters.size)
        return Self { number, _ in
            .propose(try KeyValueCommand.put(key: Load.key(keys - 1 - number % keys), value: value).encoded())
        }
    }
}
