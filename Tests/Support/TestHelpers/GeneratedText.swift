import FoundationEssentials

/// The folder that holds `Package.swift`.
public let packageDirectory = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
    .deletingLastPathComponent().deletingLastPathComponent().path

/// A text in the repository that is made from code: a whole file, or one section of a page.
///
/// Tests compare it with what the code makes now. `make generate` runs the same tests with `GENERATE=1`, and they write
/// the text instead.
public struct GeneratedText {
    /// The path of the file below the package's folder.
    let path: String
    /// The name in the markers around the section; nil for a whole file.
    let section: String?

    public init(file path: String) {
        self.path = path
        section = nil
    }

    /// - Parameter name: the section stands between `<!-- generated: NAME -->` and `<!-- end -->`.
    public init(section name: String, of path: String) {
        self.path = path
        section = name
    }

    private struct Failure: Error, CustomStringConvertible {
        var description: String
    }

    /// Throws if the repository holds another text than `expected`; writes it there when `GENERATE` is set.
    public func expect(_ expected: String) throws {
        let url = URL(filePath: packageDirectory + "/" + path)
        let isWriting = ProcessInfo.processInfo.environment["GENERATE"] != nil
        guard let section else {
            let present = try? Data(contentsOf: url)
            guard present != Data(expected.utf8) else { return }
            guard isWriting else { throw Failure(description: "\(path) is out of date: run make generate") }
            return try Data(expected.utf8).write(to: url)
        }

        var page = String(decoding: try Data(contentsOf: url), as: UTF8.self)
        let text = "\n\n" + expected.trimmingNewlines() + "\n\n"
        guard let start = page.firstRange(of: "<!-- generated: \(section) -->"),
            let end = page[start.upperBound...].firstRange(of: "<!-- end -->")
        else { throw Failure(description: "\(path) has no section <!-- generated: \(section) --> … <!-- end -->") }
        guard page[start.upperBound..<end.lowerBound] != text else { return }
        guard isWriting else {
            throw Failure(description: "\(path), section \(section), is out of date: run make generate")
        }
        page.replaceSubrange(start.upperBound..<end.lowerBound, with: text)
        try Data(page.utf8).write(to: url)
    }
}

extension String {
    fileprivate func trimmingNewlines() -> Substring {
        var text = self[...]
        while text.first == "\n" { text.removeFirst() }
        while text.last == "\n" { text.removeLast() }
        return text
    }
}
