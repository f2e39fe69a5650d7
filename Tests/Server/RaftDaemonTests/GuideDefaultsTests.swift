import FoundationEssentials
import RaftCore
import RaftDaemon
import RaftPlatform
import RaftStorageLMDB
import TestHelpers
import Testing

/// A guide states a default only as "`raft.heartbeat` (default 50ms)", so that this suite can find it.
@Suite("The defaults in the guides")
struct GuideDefaultsTests {
    private struct Sentence {
        let page: String
        let text: Substring
    }

    /// The sentences and table rows with the word "default", outside of code and generated parts.
    private var sentences: [Sentence] = []
    private let statement = #/`([\w.]+)` \(default ([^)]+)\)/#

    init() throws {
        var pages = ["README.md"]
        for folder in ["Documentation.docc", "Sources", "Plugins", "Tools"] {
            pages += try FileManager.default.subpathsOfDirectory(atPath: packageDirectory + "/" + folder)
                .filter { $0.hasSuffix(".md") }.map { folder + "/" + $0 }
        }
        for page in pages {
            var prose = [""]
            var isSkipped = false
            for line in try Article(page).text.utf8.split(separator: 10, omittingEmptySubsequences: false) {
                let line = Substring(line).drop { $0 == " " }
                if ["```", "<!-- generated", "<!-- end"].contains(where: line.hasPrefix) { isSkipped.toggle() }
                if isSkipped { continue }
                if line.isEmpty || line.hasPrefix("|") { prose.append("") }
                prose[prose.count - 1] += line + " "
            }
            for paragraph in prose where paragraph.contains("efault") {
                sentences += paragraph.split(separator: ". ").filter { $0.contains("efault") }
                    .map { Sentence(page: page, text: $0) }
            }
        }
    }

    @Test("Each default is that of the code")
    func values() throws {
        let unit = try Article("packaging/raftd@.service").text
        var defaults = [
            "LMDBOptions.reserve": "\(LMDBOptions().reserve >> 20)MiB",
            "WatchdogSec": String(try #require(unit.firstMatch(of: #/\nWatchdogSec=(\w+)/#)).1),
        ]
        for key in try builtins().table.keys { defaults[key.name] = key.defaultValue.map { "\($0)" } }

        let stated = sentences.flatMap { sentence in sentence.text.matches(of: statement).map { (sentence.page, $0) } }
        #expect(!stated.isEmpty)
        for (page, match) in stated { #expect(defaults[String(match.1)] == String(match.2), "\(page): \(match.0)") }
    }

    @Test("No other sentence about a default has a number")
    func form() {
        for sentence in sentences {
            let rest = sentence.text.replacing(statement, with: "").replacing(#/`[^`]*`/#, with: "")
            #expect(!rest.contains(#/\b\d/#), "\(sentence.page): write `KEY` (default VALUE) in “\(sentence.text)”")
        }
    }
}
