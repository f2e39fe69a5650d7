#if SQLite
/// A version of the state machine `sql`, with everything in which versions differ (rule C10).
///
/// A logged entry does the same for ever, so a command runs under the version of its entry. Whatever changes its
/// effect, its output or its refusal, also a limit, is a property here. A query is not logged, and uses ``latest``.
///
/// Version 1 is that of release 0.1.0, and version 2 that of 0.2.0.
struct SQLVersion: Equatable {
    static let latest = SQLVersion(2)

    let number: Int

    init(_ number: Int) { self.number = number }

    /// Whether `PRAGMA foreign_key_check` fails a command at a violation. Otherwise it does nothing.
    var checksForeignKeysOnRequest: Bool { number >= 2 }
    /// Whether setting `PRAGMA journal_mode` returns the mode. Otherwise it returns no row.
    var reportsJournalMode: Bool { number >= 2 }
    /// Whether a result with a text that is not UTF-8 is refused. Otherwise its invalid bytes become U+FFFD.
    var refusesInvalidText: Bool { number >= 2 }
    /// Whether `changes()` and `total_changes()` are SQLite's or an error, also in triggers and after a schema change.
    var hasExactCounters: Bool { number >= 2 }
    /// Whether large results make a command heavy, and then have a higher limit. Otherwise the command is refused.
    var hasHeavyResults: Bool { number >= 2 }
    /// Whether the definition of `sqlite_sequence` in a dump is skipped. Otherwise the dump is refused.
    var skipsSequenceDefinition: Bool { number >= 2 }
    /// Whether the large budget admits the drop of a small table or index, and a new index on an empty table. Otherwise
    /// they need a draft.
    var budgetsSmallTables: Bool { number >= 2 }
    /// Whether SQLite reloads the schema at once after a drop that it does not follow. Otherwise it does so after each
    /// commit that has changed the schema.
    var reloadsAfterDrops: Bool { number >= 2 }
}
#endif
