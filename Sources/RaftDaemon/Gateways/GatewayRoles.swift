import RaftCore
import RaftNetwork
import RaftPlatform

/// The settings that give each client of a gateway its role (rule N3).
///
/// The common name of its certificate decides first, then the URI, and then the default.
struct GatewayRoles: Equatable, Sendable {
    enum Decision: Equatable {
        case admit(ClientRole)
        /// The reason is the end of a sentence about the client, such as “has no certificate”.
        case reject(reason: String)
    }

    /// A role in the settings.
    private enum Grant: String, CaseIterable {
        case noRole = "none"
        case read, write, operate

        var role: ClientRole? { ClientRole.allCases.first { "\($0)" == rawValue } }
    }

    /// The settings. A reload applies them.
    static let keys = [
        SettingKey(
            "roles",
            .mapping("names with none, read, write or operate, as { backup: operate } or a list of NAME=ROLE") {
                guard let name = entry($0)?.name else { return "is not a name with a role" }
                let hasAnother = name.split { $0.isWhitespace || $0 == ";" }.dropLast().contains {
                    entry(String($0)) != nil
                }
                return hasAnother ? "has several names in one: separate them with commas" : nil
            }, default: [], summary: "The roles of clients, by the common name in their certificate"),
        SettingKey(
            "defaultRole", .choice(Grant.allCases.map(\.rawValue)),
            summary: "The role of every other client, also of one without a certificate; if not set, none with TLS, "
                + "and operate without"),
    ]

    private let section: String
    /// The keys are bytes, because `String` takes some different names for equal.
    private var grants: [[UInt8]: Grant] = [:]
    private var defaultGrant: Grant?

    /// Creates the roles of a gateway without these settings.
    init(section: String) { self.section = section }

    init(section: String, _ settings: ValidatedSettings) throws(SettingsError) {
        self.section = section
        if settings.isSet(defaultKey) { defaultGrant = Grant(rawValue: try settings.text(defaultKey)) }
        for (position, entry) in try settings.list(rolesKey).compactMap(Self.entry).enumerated() {
            guard grants.updateValue(entry.grant, forKey: Array(entry.name.utf8)) == nil else {
                throw settings.error(SettingsProblem(rolesKey, element: position, "\(entry.name) is given twice"))
            }
        }
    }

    private static func entry(_ text: String) -> (name: String, grant: Grant)? {
        guard let equals = text.lastIndex(of: "="), equals != text.startIndex else { return nil }
        let role = ValueText.word(text[equals...].dropFirst(), among: Grant.allCases.map(\.rawValue))
        return role.flatMap(Grant.init).map { (ValueText.trimmed(text[..<equals]), $0) }
    }

    private var rolesKey: String { "\(section).roles" }
    private var defaultKey: String { "\(section).defaultRole" }

    var hasNames: Bool { !grants.isEmpty }
    /// The role of a client that uses TLS and has no other one.
    var defaultRole: ClientRole? { defaultGrant?.role }
    /// Whether a client gets a role only by a certificate or a token, also without TLS.
    var demandsCredentials: Bool { defaultGrant == .noRole }

    /// Returns the role of a connection's client, or the setting that would give it one.
    func decide(on connection: Listener.Connection) -> Decision {
        func admit(_ role: ClientRole?, else reason: @autoclosure () -> String) -> Decision {
            role.map { .admit($0) } ?? .reject(reason: reason())
        }
        switch connection.tlsClient {
        case nil:
            let role = defaultGrant == nil ? connection.role : defaultRole
            return admit(role, else: "does not use TLS, and so has no role: change \(defaultKey)")
        case .anonymous: return admit(defaultRole, else: "has no certificate, and so no role: set \(defaultKey)")
        case .rejected(let reason): return .reject(reason: reason)
        case .certified(let name, let owner, let ignoredOwner):
            let note = ignoredOwner.map { "; \($0) counts only from an authority in tls.authorities" } ?? ""
            let role = owner?.role ?? defaultRole
            guard let name else {
                return admit(role, else: "has no common name in its certificate: set \(defaultKey)\(note)")
            }
            let shown = String(decoding: name.utf8.prefix(256), as: UTF8.self)
            let problem = "has the certificate “\(shown)”, which has no role"
            if let grant = grants[Array(name.utf8)] {
                return admit(grant.role, else: "\(problem): change its entry in \(rolesKey)")
            }
            return admit(role, else: "\(problem): add this name to \(rolesKey), or set \(defaultKey)\(note)")
        }
    }
}
