import RaftPlatform
import Testing

@testable import RaftDaemon

@Suite("Returning memory to the system")
struct MemoryTrimmingTests {
    @Test("Free memory below memory in use is returned")
    func middleOfTheHeap() throws {
        let blocks = try (0..<20_000).map { _ in try #require(malloc(1000)) }
        for block in blocks { memset(block, 1, 1000) }
        let kept = stride(from: 999, to: blocks.count, by: 1000).map { blocks[$0] }
        defer { for block in kept { free(block) } }
        for (position, block) in blocks.enumerated() where position % 1000 != 999 { free(block) }
        func residentPages() -> Int {
            let size = UInt(getpagesize())
            return blocks.count { block in
                var state: UInt8 = 0
                return mincore(UnsafeMutableRawPointer(bitPattern: UInt(bitPattern: block) / size * size), 1, &state)
                    == 0 && state & 1 == 1
            }
        }
        let before = residentPages()
        Platform.releaseFreeMemory()
        #expect(residentPages() < before / 2)
    }

    @Test("A busy node keeps its free memory, but not for ever")
    func busy() {
        let last = MemoryTrimming.Trim(leastBytes: 0)
        #expect(last.isDueAgain(after: .seconds(15), load: 0.01, bytes: 0))
        #expect(!last.isDueAgain(after: .seconds(15), load: 0.5, bytes: 0))
        #expect(last.isDueAgain(after: .seconds(3600), load: 0.5, bytes: 0))
    }

    @Test(
        "A busy node returns memory when it has grown by 128 MiB and a quarter, unless that takes much of its time",
        arguments: [(100, 220, 10, false), (100, 230, 10, true), (1000, 1200, 10, false), (100, 900, 100, false)])
    func grown(from least: Int, to mebibytes: Int, milliseconds: Int, isDue: Bool) {
        let last = MemoryTrimming.Trim(duration: .milliseconds(milliseconds), leastBytes: UInt64(least) << 20)
        #expect(last.isDueAgain(after: .seconds(1), load: 1, bytes: UInt64(mebibytes) << 20) == isDue)
    }
}
