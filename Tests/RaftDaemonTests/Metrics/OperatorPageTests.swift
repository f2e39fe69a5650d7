import FoundationEssentials
import TestHelpers
import Testing

@Suite("The files of the page for operators")
struct OperatorPageTests {
    private let folder = "Sources/RaftDaemon/HTTP"

    private func constant(_ name: String, from file: String) throws -> String {
        let text = try String(contentsOfFile: "\(packageDirectory)/\(folder)/\(file)", encoding: .utf8)
        let lines = text.dropLast().split(separator: "\n", omittingEmptySubsequences: false)
        let body = lines.map { $0.isEmpty ? "\n" : "        \($0)\n" }.joined()
        return "    static let \(name) = #\"\"\"\n\(body)        \"\"\"#\n"
    }

    @Test("The program contains page.js and page.css as they are")
    func embedded() throws {
        let source = """
            // swift-format-ignore-file
            // BEGIN GENERATED from page.js and page.css. Edit those, and run `make generate`.
            extension OperatorPage {
            \(try constant("script", from: "page.js"))
            \(try constant("style", from: "page.css"))}
            // END GENERATED

            """
        try GeneratedText(file: "\(folder)/OperatorPage.generated.swift").expect(source)
    }
}
