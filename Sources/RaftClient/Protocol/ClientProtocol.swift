/// The constants of the protocol between clients and a node, version 1. `ClientProtocol.md` describes all frames.
///
/// ```
/// frame     length u32 | CRC-32C u32 of the body | body
///           `length` counts the checksum and the body, so it is at least 5
/// body      kind u8 | the fields of that kind
/// string    length u16 | UTF-8
/// addresses count u8 | string, each
/// ```
///
/// Numbers are little-endian. Requests and their answers carry a number that the client chose. Answers may come in any
/// order.
package enum ClientProtocol {
    package static let magic: [UInt8] = [UInt8]("SRFC".utf8)
    package static let version: UInt16 = 1
    /// The flag in a request's kind that says that a trace context follows the request's number.
    package static let traced: UInt8 = 0x80
    /// The number of bytes before a frame's body.
    package static let headSize = 8
    /// The largest overhead of a frame. Limits for frames add it to the largest command.
    package static let margin = 4096
    /// The largest length field before the hellos are exchanged.
    package static let maximumHandshakeLength = 4096
    /// The smallest valid length field: a checksum and a kind.
    package static let minimumLength = 5
    /// The maximum size of the JSON of an `OperatorCall`, in bytes. So each string in it fits a length of 16 bits.
    package static let maximumCallBytes = 64 << 10

    package enum Kind {
        package static let clientHello: UInt8 = 0x01
        package static let serverHello: UInt8 = 0x02
        package static let goodbye: UInt8 = 0x03
        package static let propose: UInt8 = 0x10
        package static let query: UInt8 = 0x11
        package static let call: UInt8 = 0x12
        package static let translate: UInt8 = 0x18
        package static let logTime: UInt8 = 0x19
        package static let openStream: UInt8 = 0x1A
        package static let nextStreamPart: UInt8 = 0x1B
        package static let streamProgress: UInt8 = 0x1C
        package static let closeStream: UInt8 = 0x1D
        package static let backupChunk: UInt8 = 0x21
        package static let entries: UInt8 = 0x22
        package static let gateway: UInt8 = 0x23
        package static let cancel: UInt8 = 0x24
        package static let openSession: UInt8 = 0x30
        package static let proposeInSession: UInt8 = 0x31
        package static let closeSession: UInt8 = 0x32
        package static let proposeWithKey: UInt8 = 0x33
        /// The kinds that are reserved for requests, including future ones.
        package static let requests: ClosedRange<UInt8> = 0x10...0x3F
        package static let bytes: UInt8 = 0x40
        package static let error: UInt8 = 0x41
        package static let reply: UInt8 = 0x42
        package static let output: UInt8 = 0x45
        package static let time: UInt8 = 0x48
        package static let streamPart: UInt8 = 0x49
        package static let sessionOpened: UInt8 = 0x60
    }
}
