import RaftFiles
import RaftPlatform
import Testing

@Suite("The reader of small text files")
struct TextFileTests {
    private let directory: TestDirectory
    private var path: String { directory.path + "/file" }

    init() throws { directory = try TestDirectory() }

    private func read(_ bytes: [UInt8], atMost limit: Int = 1 << 20) throws -> TextFile {
        try TestDirectory.write(bytes, to: path)
        return try TextFile(path: path, maximumBytes: limit)
    }

    @Test(
        "Only a leading byte order mark is dropped",
        arguments: [("\u{FEFF}é\r\n", "é\r\n"), ("a\u{FEFF}", "a\u{FEFF}"), ("\u{FEFF}", ""), ("", "")])
    func mark(content: String, text: String) throws {
        #expect(try read(Array(content.utf8)).text == text)
    }

    @Test("Lines are trimmed and numbered, whatever their endings", arguments: ["\n", "\r\n", "\r"])
    func lines(ending: String) throws {
        let text = [" a b\t", "", " \u{A0}", "\u{FEFF}c", ""].joined(separator: ending)
        #expect(try read(Array(text.utf8)).lines.map { "\($0.number):\($0.text)" } == ["1:a b", "4:c"])
    }

    @Test(
        "Another encoding is rejected with its line",
        arguments: [
            ([0x61, 0x0D, 0x0A, 0x0A, 0xE9, 0x0A], "line 3 is not valid UTF-8"),
            ([0x61, 0x0A, 0xC3], "line 2 is not valid UTF-8"),
            ([0xFF, 0xFE, 0x61, 0], "line 1 begins with the byte order mark of UTF-16"),
            ([0xFE, 0xFF, 0, 0x61], "line 1 begins with the byte order mark of UTF-16"),
            ([0x61, 0, 0x0A, 0], "line 1 has a NUL byte, like UTF-16 or binary data"),
        ] as [([UInt8], String)])
    func encoding(bytes: [UInt8], cause: String) {
        let error = #expect(throws: TextFileError.self) { try read(bytes) }
        #expect(error?.code == .notText)
        #expect(error?.description == "cannot read \(path): \(cause): save it as UTF-8")
        #expect(error?.bytes == bytes)
    }

    @Test(
        "A compressed file or a database is named, and not taken for another encoding",
        arguments: [
            ([0x1F, 0x8B, 8, 0], "it is compressed with gzip: decompress it with 'gunzip -c'"),
            (Array("SQLite format 3\0".utf8), "it is an SQLite database, and not text: name another file"),
        ] as [([UInt8], String)])
    func binary(bytes: [UInt8], message: String) {
        let error = #expect(throws: TextFileError.self) { try read(bytes) }
        #expect(error?.message == message)
    }

    @Test("A file may be as large as the limit, and no larger", arguments: [1, 64 << 10, 200_000])
    func limit(size: Int) throws {
        let bytes = [UInt8](repeating: 0x61, count: size)
        #expect(try read(bytes, atMost: size).text.utf8.count == size)
        #expect(#expect(throws: TextFileError.self) { try read(bytes, atMost: size - 1) }?.code == .tooLarge)
    }

    @Test("A missing file and a directory are unavailable")
    func unavailable() {
        for path in [path, directory.path] {
            let error = #expect(throws: TextFileError.self) { try TextFile(path: path, maximumBytes: 1) }
            #expect(error?.code == .unavailable)
        }
    }

    @Test("A pipe is read to its end")
    func readsPipe() throws {
        var ends: [CInt] = [0, 0]
        try #require(pipe(&ends) == 0)
        defer { close(ends[0]) }
        #expect(write(ends[1], "a\n", 2) == 2)
        close(ends[1])
        #expect(try TextFile(path: "/dev/fd/\(ends[0])", maximumBytes: 2).text == "a\n")
    }

    @Test("A pipe in place of a file that is read repeatedly is rejected, without waiting for a writer")
    func rejectsPipe() throws {
        try #require(mkfifo(path, 0o600) == 0)
        let error = #expect(throws: TextFileError.self) { try TextFile(path: path, maximumBytes: 1, allowsPipe: false) }
        #expect(error?.message == "it is not a regular file")
    }
}
