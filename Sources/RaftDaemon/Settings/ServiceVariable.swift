/// Recognizes environment variables that Kubernetes sets in every container for each Service of its namespace. For a
/// Service called `raftd` they begin with `RAFTD_`, like settings.
enum ServiceVariable {
    /// Returns whether `name` is such a variable: `RAFTD_SERVICE_HOST`, `RAFTD_PORT_7101_TCP_ADDR`, or
    /// `RAFTD_CLIENTS_PORT` for a Service called `raftd-clients`.
    static func isOne(_ name: String, value: String) -> Bool {
        let words = name.split(separator: "_").map(String.init)
        // The name of the Service has one word or more.
        return words.indices.dropFirst().contains { position in
            let rest = Array(words[position...])
            switch rest.first {
            case "SERVICE": return rest.count > 1 && ["HOST", "PORT"].contains(rest[1])
            // With a plain number, the variable may be a misspelled setting.
            case "PORT" where rest.count == 1: return value.contains("://")
            case "PORT" where rest.count > 2:
                return UInt16(rest[1]) != nil && ["TCP", "UDP", "SCTP"].contains(rest[2])
            default: return false
            }
        }
    }
}
