import NIOSSL
import SwiftASN1

@testable import RaftNetwork

/// The certificate that a stranger sends in a handshake, in the format DER.
struct CertificateBytes: FuzzTarget {
    /// Mutates the content of one of the nested values, and repairs the lengths of those around it.
    func mutate(_ input: [UInt8]) -> [UInt8] {
        guard Int.random(in: 0..<12) > 0, let list = try? DER.parse(Self.encode(0x30, input)),
            case .constructed(let nodes) = list.content
        else { return input.mutated() }
        var values = nodes.map { Array($0.encodedBytes) }
        // A random byte selects the value, so that the large ones are not neglected.
        guard let index = values.indices.flatMap({ repeatElement($0, count: values[$0].count) }).randomElement() else {
            return input.mutated()
        }
        let value = values[index]
        let headSize = value[1] < 0x80 ? 2 : 2 + Int(value[1] & 0x7F)
        values[index] = Self.encode(value[0], mutate(Array(value.dropFirst(headSize))))
        return values.flatMap { $0 }
    }

    private static func encode(_ tag: UInt8, _ content: [UInt8]) -> [UInt8] {
        let low = UInt8(truncatingIfNeeded: content.count)
        let high = UInt8(truncatingIfNeeded: content.count >> 8)
        let head: [UInt8] = high > 0 ? [tag, 0x82, high, low] : low >= 0x80 ? [tag, 0x81, low] : [tag, low]
        return head + content
    }

    func decode(_ input: [UInt8]) throws {
        let fields = CertificateFields(try NIOSSLCertificate(bytes: input, format: .der))
        _ = (fields.description, fields.commonName, fields.hostNames, fields.fingerprint)
        _ = (fields.identity(members: "raft.example.org"), fields.lackOfIdentity(members: nil))
        _ = (fields.isForbidden, fields.limitsPathLength, fields.isSelfSigned, fields.isSigned(by: fields))
        _ = (fields.defect(forServer: true, isLeaf: true), fields.defect(forServer: false, isLeaf: false))
        let path = CertificatePath(fields, verified: [], Authorities(file: "", certificates: []))
        _ = (path.gap, path.invalidity(at: .min), path.invalidity(at: .max), path.expiries.map(\.overdueFrom))
    }
}
