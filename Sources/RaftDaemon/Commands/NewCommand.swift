import ArgumentParser
import RaftPlatform

/// `new`
struct NewCommand: DaemonCommand {
    static let configuration = CommandConfiguration(
        commandName: "new",
        abstract: "Creates a package with your own module, its test, and a raftd that has it.",
        discussion: "Does not overwrite files. Exits 1 if one of them exists.")

    @Argument(help: "The kind of module.")
    var kind: PackageTemplate.Kind

    @Argument(
        help: "The name of the package and its folder: lower-case letters, digits and hyphens.",
        transform: { ValueText.trimmed($0) })
    var name: String

    @Option(
        help: ArgumentHelp(
            "The folder or the URL of swift-raft, on which the package depends.",
            discussion: "Default: the checkout whose build folder holds this program, or \(PackageTemplate.address).",
            valueName: "path-or-url"), transform: { ValueText.trimmed($0) })
    var package: String?

    func run(in registry: ModuleRegistry) throws {
        let template = try PackageTemplate(
            kind, named: name, package: package ?? PackageTemplate.defaultPackage, beside: registry.modules)
        try template.write(to: name)
        for file in template.files { try printText("\(name)/\(file.path)\n") }
        if package == nil {
            try printText("It depends on \(template.dependencyDeclaration). Use --package for another folder or URL.\n")
        }
        try printText("Now try: cd \(name) && swift test\n")
    }
}

extension PackageTemplate.Kind: ExpressibleByArgument {
    package init?(argument: String) { self.init(rawValue: ValueText.word(argument, among: Self.allValueStrings) ?? "") }
}
