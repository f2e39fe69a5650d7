/// The limits for commands, queries and answers. Larger ones are refused before they reach the log.
public enum KeyValueLimits {
    /// The longest key, in bytes. The shortest is one byte.
    public static var keyBytes: Int { 4 << 10 }
    /// The longest value, in bytes.
    public static var valueBytes: Int { 1 << 20 }
    /// The maximum number of entries in one command of a restore. Each entry costs time on every node, however short it
    /// is.
    public static var restoreEntries: Int { 10_000 }
    /// The maximum number of entries in one answer to a list.
    public static var listEntries: Int { 10_000 }
    /// The maximum size of the keys and values in one answer to a list. A single larger entry is still returned.
    public static var listBytes: Int { 1 << 20 }
}
