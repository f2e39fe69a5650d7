/// A request for the changes of a span of keys. Pass it as ``KeyValueQuery/watch(_:)`` to `Replicated.stream`.
///
/// The stream's answers are ``KeyValueAnswer/watch(_:)``. They have each change once, in the order of the revisions. If
/// a change that the watch needs is compacted, the stream throws a rejection with ``KeyValueError/Code/compacted``. The
/// compaction of changes to other keys does not end a watch that waits, unless its node installs a snapshot, or makes
/// and compacts very many changes in one batch.
///
/// A client that loses its node, or gets no answer from it for some seconds, opens the watch again at its last cursor.
/// That fails if the cursor is compacted by then, whichever keys have changed. A client has its cursors moved on
/// regularly to make that rare.
public struct WatchRequest: Hashable, Sendable {
    public var span: KeySpan
    /// The first revision whose changes are wanted; it may be in the future. Nil for the changes from now on.
    public var start: Revision?
    /// Whether events have ``KeyValueEvent/previous``.
    public var withPrevious: Bool
    /// The kinds of events that are left out.
    public var omitting: Set<KeyValueEvent.Kind>
    /// Whether the watch has ``WatchUpdate/progress(through:)`` updates.
    public var reportsProgress: Bool
    /// Whether this is the cursor of a watch that has had its first update.
    var isCreated = false
    /// The number of changes of the revision `start` that a cursor has passed.
    var skipped = 0

    public init(
        _ span: KeySpan, from start: Revision? = nil, withPrevious: Bool = false,
        omitting: Set<KeyValueEvent.Kind> = [], reportsProgress: Bool = false
    ) {
        self.span = span
        self.start = start
        self.withPrevious = withPrevious
        self.omitting = omitting
        self.reportsProgress = reportsProgress
    }
}

/// An answer of a watch.
public enum WatchUpdate: Hashable, Sendable {
    /// The first update, with the store's present revision. A watch without a start has the changes after it.
    case created(at: Revision)
    /// The next events, at least one. The watch has now had all up to `through`.
    ///
    /// A revision is split only if it has more than 4 MiB of events or 50,000 changes. Then `through` is below the
    /// revision of the last event, until the rest has come. If the rest has no event, progress shows that, also to a
    /// watch that has not asked for it. ``KeyValueWatch/updates`` joins the parts.
    case events([KeyValueEvent], through: Revision)
    /// A notice that the watch has delivered all events up to `through`. If the watch has asked for it, that is the
    /// present revision.
    ///
    /// It comes after `RaftStream.requestProgress()`, unless events come instead, and may come at other times. A watch
    /// that starts after the next revision has none.
    case progress(through: Revision)

    /// The events of this update; none for the other cases.
    public var events: [KeyValueEvent] {
        if case .events(let events, _) = self { events } else { [] }
    }
}
