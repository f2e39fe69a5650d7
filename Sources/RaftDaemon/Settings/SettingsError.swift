/// An error in a node's settings, in one line: the place, the key, the mistake, and the accepted values.
package struct SettingsError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The key, such as `raft.heartbeat`; nil if the error concerns the whole file.
    package var key: String?
    /// The place of the value; nil if there is no value.
    package var origin: SettingOrigin?
    /// The mistake, and how to correct it.
    package var message: String
    /// Whether the setting names a file that cannot be read. The setting may be right, and the file late.
    package var isFileUnavailable = false

    package init(key: String? = nil, at origin: SettingOrigin? = nil, _ message: String) {
        self.key = key
        self.origin = origin
        self.message = message
    }

    package var description: String {
        [origin?.description, key, message].compactMap(\.self).joined(separator: ": ").onOneLine
    }
}

/// An error in a value that is well-formed, but not allowed together with others. The loader adds the place.
package struct SettingsProblem: Error, Hashable, Sendable {
    package var key: String
    /// The position of the element in a list, counted from 0; nil if the error concerns the whole value.
    package var element: Int?
    /// The mistake, and how to correct it, in one line.
    package var message: String
    /// Whether the setting names a file that cannot be read.
    package var isFileUnavailable: Bool

    package init(_ key: String, element: Int? = nil, _ message: String, isFileUnavailable: Bool = false) {
        self.key = key
        self.element = element
        self.message = message
        self.isFileUnavailable = isFileUnavailable
    }
}
