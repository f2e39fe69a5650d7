import RaftCore
import Testing

@Suite("The guide to writing a storage")
struct GuideTests {
    @Test(
        "Its code is compiled and tested",
        arguments: [
            "Examples/FileStorage/FileStorage.swift", "Examples/FileStorage/TableStorage.swift",
            "Tests/ProofTests/FileStorageConformanceTests.swift",
        ])
    func code(file: String) throws {
        let root = #filePath.split(separator: "/", omittingEmptySubsequences: false).dropLast(3).joined(separator: "/")
        func text(_ path: String) throws -> String {
            String(decoding: try TestDirectory.bytes(of: "\(root)/\(path)"), as: UTF8.self)
        }
        let guide = try text("Sources/RaftFiles/Documentation.docc/WritingAStorage.md")
        #expect(guide.contains("```swift\n\(try text(file))```"))
    }
}
