import FoundationEssentials

/// A page of the documentation, or a source file that contains its examples.
public struct Article: Sendable {
    public let text: String

    public init(text: String) { self.text = text }

    /// Reads a file.
    /// - Parameter path: The path below the package's folder.
    public init(_ path: String) throws {
        text = String(decoding: try Data(contentsOf: URL(filePath: packageDirectory + "/" + path)), as: UTF8.self)
    }

    /// The Swift code blocks of the page.
    public var examples: [String] {
        text.split(separator: "```swift\n").dropFirst()
            .compactMap { $0.split(separator: "\n```", maxSplits: 1).first }.map(String.init)
    }

    /// Returns whether the file contains `example`. Indentation and empty lines are ignored.
    public func holds(_ example: String) -> Bool {
        let text = Self.lines(text)
        let part = Self.lines(example)
        guard !part.isEmpty, part.count <= text.count else { return false }
        return (0...text.count - part.count).contains { text[$0..<$0 + part.count].elementsEqual(part) }
    }

    private static func lines(_ text: String) -> [Substring] {
        text.split(separator: "\n").map { $0.drop { $0 == " " } }.filter { !$0.isEmpty }
    }
}
