import TestHelpers

extension HexFile {
    /// Returns a file in the folder `Golden` of these tests.
    static func golden(_ name: String) -> HexFile { HexFile("Tests/Server/RaftClientTests/Golden/\(name).hex") }
}
