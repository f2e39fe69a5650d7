import Glibc
import RaftCore
import RaftPlatform
import Testing

@testable import RaftFiles

@Suite("Large files that are freed in steps")
struct GradualRemovalTests {
    let place: TestDirectory
    private var path: String { place.path + "/body" }
    private static let size = GradualRemoval.smallSize + 1

    init() throws { place = try TestDirectory() }

    private func makeFile(size: UInt64 = Self.size) throws -> OpenFile {
        let file = OpenFile(try StorageFile(opening: path, O_WRONLY | O_CREAT))
        try file.descriptor.resize(to: size)
        return file
    }

    @Test("A large file without a name shrinks step by step, with a pause after each (S12)")
    func steps() async throws {
        let file = try makeFile()
        unlink(path)
        let (sizes, pauses) = AsyncStream.makeStream(of: UInt64?.self)
        try #require(GradualRemoval { pauses.yield(try? file.descriptor.size()) }.free(file))
        let found = await sizes.prefix(8).reduce(into: []) { $0.append($1) }
        #expect(found == (1...8).map { Self.size - $0 * GradualRemoval.step })
    }

    @Test("A file that is open elsewhere, has another name, or is small keeps its bytes (S7, S12)")
    func keepsBytes() throws {
        let removal = GradualRemoval {}
        let read = try makeFile()
        let reader = OpenFile(try StorageFile(opening: path, O_RDONLY))
        unlink(path)
        #expect(!removal.free(read))
        #expect(try reader.descriptor.size() == Self.size)

        let linked = try makeFile()
        try #require(link(path, path + ".backup") == 0)
        unlink(path)
        #expect(!removal.free(linked))

        let small = try makeFile(size: GradualRemoval.smallSize)
        unlink(path)
        #expect(!removal.free(small))
    }
}
