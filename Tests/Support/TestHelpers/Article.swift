import FoundationEssentials

/// A page of the documentation, or a source file that contains its examples.
public struct Article: Sendable {
    public let text: String

    /// Reads a file.
    /// - Parameter path: The path below the package's folder.
    public init(_ path: String) throws {
        text = String(decoding: try Data(contentsOf: URL(filePath: packageDirectory + "/" + path)), as: UTF8.self)
    }
}
