extension NodeSettings {
    /// The effective settings in YAML, each with its origin, as `raftd check` prints them. The text is a valid
    /// configuration file.
    package var report: String {
        var rows: [(setting: String, origin: String)] = []
        for key in settings.table.keys {
            guard let entry = settings.entry(key.name) else { continue }
            // The defaults of a gateway that does not run are left out, because the section would start it.
            if key.name.hasPrefix("gateways."), !settings.hasSection(key.section) { continue }
            // The settings of an autopilot that is off would be rejected.
            if key.section == "autopilot", autopilot == nil { continue }
            let remark = entry.relative == nil ? "" : "; means \(entry.value) only in a file in the same folder"
            rows.append(("\(key.name): \(entry.relative ?? entry.value)", entry.origin.description + remark))
        }
        for gateway in gateways where settings.table.contents(ofSection: "gateways.\(gateway)").isEmpty {
            rows.append(("gateways.\(gateway): {}", "has no settings"))
        }
        // Long lists do not count for the width of the column.
        let width = rows.map(\.setting.count).filter { $0 <= 48 }.max() ?? 0
        var lines = rows.map { row in
            row.setting + String(repeating: " ", count: max(0, width - row.setting.count)) + "  # "
                + row.origin.onOneLine
        }
        lines += hints.map { "# note: " + $0.description.onOneLine }
        return lines.joined(separator: "\n") + "\n"
    }
}
