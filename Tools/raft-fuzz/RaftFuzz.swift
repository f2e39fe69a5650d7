import RaftFiles
import RaftPlatform

/// A decoder that libFuzzer feeds. A trap, a failed precondition, a hang or an exhausted memory is a finding.
protocol FuzzTarget: Sendable {
    /// Valid inputs for what no golden file has.
    func samples() throws -> [[UInt8]]
    /// Returns a variant of an input that is likely to pass the outer checks, such as lengths and checksums.
    func mutate(_ input: [UInt8]) -> [UInt8]
    /// Decodes an input, and uses the result as a node does. An error is a correct answer.
    func decode(_ input: [UInt8]) throws
}

extension FuzzTarget {
    func samples() -> [[UInt8]] { [] }
    func mutate(_ input: [UInt8]) -> [UInt8] { input.mutated() }
}

/// Runs libFuzzer on the target that the variable `DECODER` names. `scripts/fuzz-decoders.py` starts it.
///
/// The arguments are libFuzzer's. The current directory must have the folder `corpus`, which gets the samples.
@main
enum RaftFuzz {
    private static let targets: [String: any FuzzTarget] = [
        "members": MemberFrames(), "clients": ClientFrames(), "certificates": CertificateBytes(),
        "hrana": HranaRequests(), "backups": Backups(), "archives": Archives(),
    ]

    fileprivate static let target: any FuzzTarget = {
        if let target = getenv("DECODER").flatMap({ targets[String(cString: $0)] }) { return target }
        print("raft-fuzz: set DECODER to one of \(targets.keys.sorted().joined(separator: ", "))")
        exit(2)
    }()

    static func main() throws {
        for (number, sample) in try target.samples().enumerated() { try sample.write(to: "corpus/sample-\(number)") }
        var count = CommandLine.argc
        var arguments = CommandLine.unsafeArgv
        exit(runFuzzer(count: &count, arguments: &arguments) { testOneInput($0, count: $1) })
    }
}

extension [UInt8] {
    /// Returns the bytes after one of libFuzzer's own mutations.
    func mutated() -> [UInt8] {
        var bytes = self + [UInt8](repeating: 0, count: 64)
        let size = applyMutation(&bytes, count, capacity: count + 64)
        return Array(bytes[..<size])
    }

    /// Replaces a file, without a sync.
    func write(to path: String) throws {
        unlink(path)
        try withUnsafeBytes { try File(creating: path).write($0, at: 0) }
    }
}

// MARK: The interface of libFuzzer

@_extern(c, "LLVMFuzzerRunDriver")
func runFuzzer(
    count: UnsafeMutablePointer<CInt>,
    arguments: UnsafeMutablePointer<UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>>,
    _ callback: @convention(c) (UnsafePointer<UInt8>?, Int) -> CInt
) -> CInt

@_extern(c, "LLVMFuzzerMutate")
func applyMutation(_ bytes: UnsafeMutablePointer<UInt8>, _ count: Int, capacity: Int) -> Int

/// Decodes one input. libFuzzer does not link without this symbol.
@_cdecl("LLVMFuzzerTestOneInput")
public func testOneInput(_ bytes: UnsafePointer<UInt8>?, count: Int) -> CInt {
    try? RaftFuzz.target.decode(Array(UnsafeBufferPointer(start: bytes, count: count)))
    return 0
}

/// Mutates an input in place. Checksums are repaired here, so a saved input fails the unchanged product too.
@_cdecl("LLVMFuzzerCustomMutator")
public func mutate(_ bytes: UnsafeMutablePointer<UInt8>, count: Int, capacity: Int, seed: CUnsignedInt) -> Int {
    let result = RaftFuzz.target.mutate(Array(UnsafeBufferPointer(start: bytes, count: count))).prefix(capacity)
    return UnsafeMutableBufferPointer(start: bytes, count: capacity).update(fromContentsOf: result)
}
