import ArgumentParser
import FoundationEssentials
import RaftPlatform

/// The options that name the configuration file and override settings.
struct SettingsOptions: ParsableArguments {
    @Option(name: .long, help: ArgumentHelp("The configuration file, in YAML.", valueName: "file"))
    var config: String

    @OptionGroup var overrides: OverrideOptions

    var file: SettingsFile { SettingsFile(path: config, settings: overrides.settings) }
}

/// The option `--set`.
struct OverrideOptions: ParsableArguments {
    @Option(
        name: .customLong("set"), parsing: .unconditionalSingleValue,
        help: ArgumentHelp(
            "Sets a key. It has priority over environment variables and the file. May be repeated.",
            valueName: "key=value")
    )
    var settings: [String] = []
}

/// A configuration file and the settings that override it. They are read at startup and again at each reload.
struct SettingsFile: Sendable {
    var path: String
    var settings: [String]

    /// The greatest size in bytes. A larger file is not a configuration.
    private static let largest = 1 << 20

    /// - Throws: `SettingsError`.
    func load(_ registry: ModuleRegistry) throws -> NodeSettings {
        try NodeSettings(
            yaml: try read(), path: path, settings: settings, environment: ProcessInfo.processInfo.environment,
            registry: registry)
    }

    private func read() throws -> String {
        func wrong(_ why: String) -> SettingsError { SettingsError("cannot read \(path): \(why)") }
        // Pipes work too, so that a configuration can be generated: --config /dev/stdin.
        // Streams of the C library are not used, because the process could not exit while one is being read.
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { throw wrong(String(cString: strerror(errno))) }
        defer { close(file) }
        var bytes = [UInt8](repeating: 0, count: Self.largest + 1)
        var size = 0
        while size < bytes.count {
            let count = bytes.withUnsafeMutableBytes { buffer in
                let rest = UnsafeMutableRawBufferPointer(rebasing: buffer[size...])
                return RaftPlatform.read(file, rest.baseAddress, rest.count)
            }
            if count < 0, errno == EINTR { continue }
            guard count >= 0 else { throw wrong(String(cString: strerror(errno))) }
            if count == 0 { break }
            size += count
        }
        guard size <= Self.largest else { throw wrong("it is larger than \(Self.largest) bytes") }
        guard let text = String(validating: bytes[..<size], as: UTF8.self) else {
            throw wrong("it is not valid UTF-8")
        }
        return text
    }
}
