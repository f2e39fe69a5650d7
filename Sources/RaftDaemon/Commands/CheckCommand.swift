import ArgumentParser
import RaftPlatform

/// `check`
struct CheckCommand: DaemonCommand {
    static let configuration = CommandConfiguration(
        commandName: "check",
        abstract: "Prints the effective settings with the origin of each value, or the first error.",
        discussion: "Starts no node. Exits 0, or 64 if a setting is invalid.")

    @OptionGroup var options: ConfigurationOptions

    func run(in registry: ModuleRegistry) throws {
        var configuration = try options.file.load(registry)
        let key = configuration.tls?.key ?? ""
        let isKeyAbsent = key.hasPrefix("/run/credentials/") && access(key, F_OK) != 0
        try configuration.checkCertificates(withKey: !isKeyAbsent)
        if isKeyAbsent {
            configuration.hints.append(
                ConfigurationHint(
                    key: "tls.key", isIgnored: false,
                    message: "the key was not checked, because systemd provides it only while the service runs"))
        }
        printText(configuration.report)
    }
}
