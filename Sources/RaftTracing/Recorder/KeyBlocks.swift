/// The encoded keys of this package's fields.
///
/// Most recorded keys are in this table. Copying a block of fixed size is several times faster than encoding a string.
struct KeyBlocks: ~Copyable, @unchecked Sendable {
    // `@unchecked` is correct here: only the initializer writes to the memory of `blocks`.

    /// A key as text: one byte for the length, then its characters. The rest of the block is not used.
    typealias Block = SIMD16<UInt8>

    /// The keys by their `TraceField.position`, which starts at 1.
    static let keys = [
        "raft.cluster",
        "raft.node",
        "raft.identity",
        "raft.term",
        "raft.role",
        "raft.index",
        "raft.peer",
        "raft.address",
        "raft.reason",
        "raft.count",
        "raft.message",
        "raft.state",
        "raft.outcome",
        "raft.module",
        "raft.level",
        "raft.bytes",
        "raft.path",
    ]

    private let blocks: UnsafeMutablePointer<Block>

    init() {
        blocks = .allocate(capacity: Self.keys.count + 1)
        blocks.initialize(to: Block())
        for (position, key) in Self.keys.enumerated() {
            var block = Block()
            precondition(key.utf8.count < block.scalarCount, "\(key) does not fit into a block")
            block[0] = UInt8(key.utf8.count)
            for (offset, byte) in key.utf8.enumerated() { block[1 + offset] = byte }
            (blocks + position + 1).initialize(to: block)
        }
    }

    deinit { blocks.deallocate() }

    /// The block of a `TraceField.position`. Only the constructors of ``TraceField`` set positions, so that they are
    /// valid.
    @inline(__always)
    subscript(position: UInt8) -> Block { blocks[Int(position)] }
}
