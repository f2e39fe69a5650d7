import RaftFiles
import Testing

@Suite("A PEM file loads whole, or names the block that does not")
struct PEMFileTests {
    private struct Invalid: Error {}

    private static let one = block("CERTIFICATE", "one")
    private static let two = block("TRUSTED CERTIFICATE", "two")
    private static let key = block("EC PRIVATE KEY", "key")

    private static func block(_ label: String, _ body: String) -> String {
        "-----BEGIN \(label)-----\n\(body)\n-----END \(label)-----\n"
    }

    private func load(_ bytes: [UInt8]) throws -> PEMFile {
        let directory = try TestDirectory()
        defer { withExtendedLifetime(directory) {} }
        try TestDirectory.write(bytes, to: directory.path + "/file")
        return try PEMFile(path: directory.path + "/file")
    }

    private func parse(_ bytes: [UInt8]) throws -> String {
        guard !bytes.contains(UInt8(ascii: "!")) else { throw Invalid() }
        return String(decoding: bytes, as: UTF8.self)
    }

    @Test(
        "Marks, indentation, line endings, comments and keys hide no certificate",
        arguments: [
            one + two, "\u{FEFF}\(one)\u{FEFF}\(two)", (one + two).replacing("\n", with: " \r\n\t"),
            "subject=CN = a\n\(one)\n# -----BEGIN CERTIFICATE-----\n\(key)\(two.dropLast())",
        ])
    func bundle(text: String) throws {
        #expect(try load(Array(text.utf8)).certificates { [try parse($0)] } == [Self.one, Self.two])
    }

    @Test(
        "A broken block is reported with its line",
        arguments: [
            ("\(one.dropLast())\(two)", "line 3 has a broken PEM boundary"),
            (one + two.replacing("-----", with: "—–"), "line 4 has a broken PEM boundary"),
            (one + two.replacing("\n", with: "\\n"), "line 4 has a broken PEM boundary"),
            (one + "-----BEGIN CERTIFICATE-----\ntwo\n", "the PEM block in line 4 has no matching END line"),
            ("-----BEGIN CERTIFICATE-----\ntwo\n" + one, "the PEM block in line 1 has no matching END line"),
            (one + "two\n-----END CERTIFICATE-----\n", "line 5 ends a PEM block that has no BEGIN line"),
            (one + block("CERTIFICATE", "!"), "the certificate in line 4 is not valid"),
            (one + block("PKCS7", "two"), "line 4 begins a PKCS7 block"),
            (key, "it has a private key in line 1, but no certificate"),
            (block("CERTIFICATE REQUEST", "a"), "it has a block CERTIFICATE REQUEST in line 1, but no certificate"),
            ("text\n", "it has no certificate"), ("", "it is empty"), ("0\u{0}", "it is binary, like DER"),
        ] as [(String, String)])
    func broken(text: String, message: String) {
        let error = #expect(throws: TextFileError.self) { try load(Array(text.utf8)).certificates { [try parse($0)] } }
        #expect(error?.message.hasPrefix(message) == true, "\(error?.message ?? "")")
    }

    @Test("A key is found behind other blocks")
    func keyAfterOthers() throws {
        let text = Self.block("EC PARAMETERS", "a") + Self.one + Self.key
        #expect(try load(Array(text.utf8)).privateKey(parse) == Self.key)
    }

    @Test(
        "A file without a usable key says what it has",
        arguments: [
            (one, "it has a certificate in line 1, but no private key"),
            (block("ENCRYPTED PRIVATE KEY", "a"), "the private key in line 1 has a password"),
            (block("RSA PRIVATE KEY", "Proc-Type: 4,ENCRYPTED\n\na"), "the private key in line 1 has a password"),
            (one + block("PRIVATE KEY", "!"), "the private key in line 4 is not valid"),
        ] as [(String, String)])
    func unusableKey(text: String, message: String) {
        let error = #expect(throws: TextFileError.self) { try load(Array(text.utf8)).privateKey(parse) }
        #expect(error?.message.hasPrefix(message) == true, "\(error?.message ?? "")")
    }
}
