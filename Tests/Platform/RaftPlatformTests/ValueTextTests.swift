import RaftPlatform
import Testing

@Suite("Values as people type them")
struct ValueTextTests {
    @Test(
        "Each spelling of a duration has its one meaning",
        arguments: [
            ("7d", 604_800_000), ("1h30m", 5_400_000), ("1h 30min", 5_400_000), ("1h0m0s", 3_600_000), ("0", 0),
            ("50 ms", 50), (".5s", 500), ("1.5h", 5_400_000), ("2w", 1_209_600_000), ("5S", 5000), (" 5s\r\n", 5000),
            ("2 days", 172_800_000), ("1_000ms", 1000), ("2000\u{B5}s", 2), ("2000\u{3BC}s", 2),
        ])
    func duration(text: String, milliseconds: Int) {
        #expect(DurationText(text)?.duration == .milliseconds(milliseconds))
    }

    @Test(
        "A duration that is ambiguous, inexact or too long is rejected",
        arguments: [
            "", "5", "1M", "1h30", "30m1h", "5s5s", "1,5s", "-1s", "1.s", "0.5ns", "1y", "15251w", "106751d24h", "1:30",
        ])
    func wrongDuration(text: String) { #expect(DurationText(text) == nil) }

    @Test(
        "Each spelling of a size has its one meaning",
        arguments: [
            ("64Mi", 67_108_864), ("64 MiB", 67_108_864), ("64mib\r", 67_108_864), ("1.5GiB", 1_610_612_736),
            ("1.1Ki", 1126), ("512B", 512), ("512 bytes", 512), ("1_024", 1024), ("0", 0),
        ])
    func size(text: String, bytes: Int) { #expect(ByteCountText(text)?.bytes == bytes) }

    @Test("A size that may count by 1000 is rejected as ambiguous", arguments: ["8G", "8GB", "8 gb", "512k", "1.5M"])
    func ambiguousSize(text: String) {
        #expect(ByteCountText(text) == nil)
        #expect(ByteCountText.isAmbiguous(text))
    }

    @Test(
        "Other text is no size",
        arguments: ["", "MiB", "-1", "1.5", "1,024", "500.000", "1.000 B", "1MiB1KiB", "8388608TiB", "1i"])
    func wrongSize(text: String) {
        #expect(ByteCountText(text) == nil)
        #expect(!ByteCountText.isAmbiguous(text))
    }

    @Test(
        "An integer is decimal, and may have a sign and underscores",
        arguments: [
            ("5000\r", 5000), ("+5", 5), ("-5", -5), ("100_000", 100_000), ("010", 10), ("1,000", nil), ("1.000", nil),
            ("_1", nil), ("1_", nil), ("1 0", nil), ("", nil), ("0x10", nil),
        ] as [(String, Int?)])
    func integer(text: String, number: Int?) { #expect(ValueText.integer(text, as: Int.self) == number) }

    @Test("A word may have any case, unless that makes it ambiguous")
    func words() {
        #expect(ValueText.word(" JSON\r", among: ["text", "json"]) == "json")
        #expect(ValueText.word("aB", among: ["ab", "aB"]) == "aB")
        #expect(ValueText.word("AB", among: ["ab", "aB"]) == nil)
    }

    @Test("The path of an option is trimmed, and may have spaces, apostrophes and joiners inside")
    func path() throws {
        #expect(try ValueText.path("\u{A0}/srv/Bob's a\u{200C}b #2\r\n") == "/srv/Bob's a\u{200C}b #2")
    }

    @Test(
        "The path of an option is rejected if it would have another name than it seems",
        arguments: ["\"/a\"", "'/a'", "“/a”", "/a\r/b", "\u{FEFF}/a", "/a # data", "/caf\u{FFFD}", "file:///a", "-"])
    func wrongPath(text: String) { #expect(throws: ValueText.Problem.self) { try ValueText.path(text) } }

    @Test("Only an option that takes a stream accepts a dash")
    func dash() throws {
        #expect(try ValueText.pathOrDash("-\r") == "-")
        #expect(try ValueText.path("./-") == "./-")
        #expect(throws: ValueText.Problem.self) { try ValueText.pathOrDash("file:///a") }
    }
}
