#if TestBuild
import FoundationEssentials
import RaftCore
import RaftProof
import TestHelpers
import Testing

/// The rule book, `Rules.md`, compared with the files that cite rules and with the tests that prove them.
@Suite("The rule book")
struct RuleBookTests {
    private static let page = "Sources/RaftCore/Documentation.docc/Rules.md"
    /// Read once for all tests.
    private static let allFiles = Result { try SourceFile.all() }

    private let files: [SourceFile]
    /// The ids that the page defines, in its order.
    private let rules: [String]

    init() throws {
        let files = try Self.allFiles.get()
        let page = try #require(files.first { $0.path == Self.page }, "there is no \(Self.page)")
        self.files = files
        rules = String(decoding: page.bytes, as: UTF8.self).split(separator: "\n")
            .filter { $0.hasPrefix("### ") && $0.contains(": ") }
            .map { String($0.dropFirst(4).prefix { $0 != ":" }) }
    }

    @Test("Every cited rule is defined exactly once")
    func definitions() {
        let defined = Set(rules)
        #expect(defined.count == rules.count, "\(Self.page) defines a rule twice")
        for file in files {
            for citation in file.citations
            where !defined.contains(citation.rule) && file.isText(at: citation.offset) {
                let place = "\(file.path):\(file.line(of: citation.offset))"
                Issue.record("\(place): rule \(citation.rule) is not defined in \(Self.page)")
            }
        }
    }

    @Test("Every rule has a switch that breaks it, or a test that cites it")
    func proofs() {
        for rule in rules where switches(breaking: rule).isEmpty && tests(citing: rule).isEmpty {
            Issue.record(
                "nothing proves rule \(rule): cite it in the name of a test that does, or add a switch for it")
        }
    }

    @Test("The table of proofs is up to date")
    func table() throws {
        var lines = ["| rule | broken by the switch | cited by tests in |", "|---|---|---|"]
        for rule in rules {
            lines.append("| \(rule) | \(switches(breaking: rule)) | \(tests(citing: rule)) |")
        }
        try GeneratedText(section: "proofs", of: Self.page).expect(lines.joined(separator: "\n"))
    }

    private func switches(breaking rule: String) -> String {
        Mutation.allCases.filter { $0.rule == rule }.map { "`\($0.rawValue)`" }.joined(separator: ", ")
    }

    /// Returns the files with tests whose names cite `rule`, as `CoreFaultTests: MarkTests, RepairTests;
    /// RaftMemoryTests: …`.
    private func tests(citing rule: String) -> String {
        var targets: [Substring: [Substring]] = [:]
        for file in files where file.hasTest(citing: rule) {
            // The path is `Tests/GROUP/TARGET/…`.
            let parts = file.path.split(separator: "/")
            targets[parts[2], default: []].append(parts[parts.count - 1].dropLast(".swift".count))
        }
        let sorted = targets.sorted { $0.key < $1.key }
        return sorted.map { "\($0.key): \($0.value.joined(separator: ", "))" }.joined(separator: "; ")
    }
}

/// A source file or a guide of this package, and the rules that it cites.
///
/// It is read as bytes: the package has some megabytes of text, and a debug build is slow with characters.
private struct SourceFile {
    struct Citation {
        var rule: String
        /// The position of the id in `bytes`.
        var offset: Int
    }

    /// Below the folder of the package.
    let path: String
    let bytes: [UInt8]
    let citations: [Citation]

    init(path: String) throws {
        self.path = path
        bytes = [UInt8](try Data(contentsOf: URL(filePath: packageDirectory + "/" + path)))
        citations = Self.citations(in: bytes)
    }

    /// Returns all Swift and Markdown files of the package, sorted by path.
    static func all() throws -> [SourceFile] {
        var paths = try FileManager.default.contentsOfDirectory(atPath: packageDirectory)
        for folder in ["Documentation.docc", "Sources", "Tests", "Plugins", "Tools", "Examples"] {
            // Hidden folders, such as `Examples/Servers/.build`, hold the code of other packages.
            paths += try FileManager.default.subpathsOfDirectory(atPath: packageDirectory + "/" + folder)
                .filter { !$0.hasPrefix(".") && !$0.contains("/.") }
                .map { folder + "/" + $0 }
        }
        return try paths.filter { $0.hasSuffix(".swift") || $0.hasSuffix(".md") }.sorted().map(SourceFile.init)
    }

    // MARK: Citations

    /// Finds the ids of rules. An id stands alone, as in `M10` or `(L3, D3)`, and `D1-D4` cites all four rules.
    private static func citations(in bytes: [UInt8]) -> [Citation] {
        var found: [Citation] = []
        var last = (letter: UInt8(0), number: 0, end: 0)
        for start in candidates(in: bytes) {
            let letter = bytes[start]
            let digits = bytes[(start + 1)...].prefix { $0.isDigit }
            let before = start > 0 ? bytes[start - 1] : 0
            let after = digits.endIndex < bytes.count ? bytes[digits.endIndex] : 0
            // Braces are around the number of a character, as in "\u{E9}".
            if digits.count > 2 || before.isWordCharacter || after.isWordCharacter || before == UInt8(ascii: "{") {
                continue
            }
            let number = digits.reduce(0) { $0 * 10 + Int($1 - UInt8(ascii: "0")) }
            let gap = bytes[last.end..<start]
            let isRange = last.letter == letter && (gap.elementsEqual("-".utf8) || gap.elementsEqual("–".utf8))
            // An option, as in "cc -O1".
            if before == UInt8(ascii: "-"), !isRange { continue }
            for cited in min(isRange ? last.number + 1 : number, number)...number {
                found.append(Citation(rule: "\(Character(Unicode.Scalar(letter)))\(cited)", offset: start))
            }
            last = (letter, number, digits.endIndex)
        }
        return found
    }

    /// Returns the positions of capital letters before a digit. No other function looks at every byte, so this one
    /// uses only what is quick without optimisation.
    private static func candidates(in bytes: [UInt8]) -> [Int] {
        let zero = UInt8(ascii: "0")
        let nine = UInt8(ascii: "9")
        let a = UInt8(ascii: "A")
        let z = UInt8(ascii: "Z")
        return bytes.withUnsafeBytes { bytes -> [Int] in
            var found: [Int] = []
            let count = bytes.count
            var at = 1
            while at < count {
                let digit = bytes[at]
                if digit >= zero, digit <= nine {
                    let letter = bytes[at - 1]
                    if letter >= a, letter <= z { found.append(at - 1) }
                }
                at += 1
            }
            return found
        }
    }

    // MARK: Places

    func line(of offset: Int) -> Int { bytes[..<offset].count { $0 == UInt8(ascii: "\n") } + 1 }

    /// Whether `offset` is in Markdown, in a comment or in a string, judged by its line alone. In code, `T1` may be
    /// a type.
    func isText(at offset: Int) -> Bool {
        if path.hasSuffix(".md") { return true }
        let start = bytes[..<offset].lastIndex(of: UInt8(ascii: "\n")) ?? 0
        let before = String(decoding: bytes[start..<offset], as: UTF8.self)
        return before.contains("//") || before.contains("\"")
    }

    /// Whether the name of a test or a suite in this file cites `rule`.
    func hasTest(citing rule: String) -> Bool {
        path.hasPrefix("Tests/") && citations.contains { $0.rule == rule && isInTestName($0.offset) }
    }

    /// Whether the string around `offset` is the name of a test or a suite: the first argument of the attribute.
    private func isInTestName(_ offset: Int) -> Bool {
        guard let quote = bytes[..<offset].lastIndex(of: UInt8(ascii: "\"")),
            let parenthesis = bytes[..<quote].lastIndex(where: { $0 > UInt8(ascii: " ") })
        else { return false }
        let before = bytes[...parenthesis]
        return ["@Test(", "@Suite("].contains { before.suffix($0.utf8.count).elementsEqual($0.utf8) }
    }
}

extension UInt8 {
    fileprivate var isDigit: Bool { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(self) }

    /// Whether this is an ASCII letter, a digit or an underscore.
    fileprivate var isWordCharacter: Bool {
        let character = Character(Unicode.Scalar(self))
        return character.isASCII && (character.isLetter || isDigit || character == "_")
    }
}
#endif
