/// A kind of event, such as `raft.role.changed`. Filters, alerts and catalogues refer to it.
///
/// <doc:Events> lists the kinds of this package. Recognise one by its ``name``. Plugins can define more.
public struct EventKind: Hashable, Sendable {
    /// The name, such as `raft.role.changed`.
    public let name: String
    /// The value of `MESSAGE_ID` in journald: 32 lower-case hexadecimal digits that never change.
    public let messageID: String
    /// The level of all events of this kind.
    public let level: TraceLevel
    /// The keys of the fields that events of this kind can have, without `raft.` and separated by spaces.
    public let fields: String
    /// The meaning of the event for an operator and, if necessary, what to do. One line.
    public let meaning: String

    /// Creates a kind of event.
    ///
    /// - Parameters:
    ///   - name: A unique name that starts with the name of the module or product, such as `shop.cache.cleared`.
    ///   - messageID: 32 random hexadecimal digits. journald gets no `MESSAGE_ID` if the text has another form.
    ///   - level: The level of all events of this kind. Each call must use the function of this level.
    ///   - fields: The keys of the fields, separated by spaces. Debug builds check them.
    ///   - meaning: The meaning for an operator, in one line.
    @inlinable
    public init(
        _ name: String, id messageID: String, level: TraceLevel, fields: String = "", _ meaning: String
    ) {
        self.name = name
        self.messageID = messageID
        self.level = level
        self.fields = fields
        self.meaning = meaning
    }

    /// Returns whether an event of this kind can have a field with this key.
    func allows(_ key: String) -> Bool {
        fields.split(separator: " ").contains { key == $0 || key == "raft.\($0)" }
    }
}
