import CLMDB
import RaftCore
import RaftMembership

/// A running transaction. `LMDBEnvironment` lends it to a closure, which must not keep it.
struct Transaction {
    let pointer: OpaquePointer

    /// Returns the value of `key`, or nil if it is missing. Valid until the next change or the end of the transaction.
    func value(of key: [UInt8], in database: MDB_dbi) throws(LMDBError) -> UnsafeRawBufferPointer? {
        var value = MDB_val()
        let result = key.withUnsafeBytes { raw in
            var key = MDB_val(raw)
            return mdb_get(pointer, database, &key, &value)
        }
        if result == MDB_NOTFOUND { return nil }
        try check("reading a record", result)
        return UnsafeRawBufferPointer(value)
    }

    func put(_ bytes: [UInt8], as key: [UInt8], in database: MDB_dbi) throws(LMDBError) {
        let result = key.withUnsafeBytes { rawKey in
            bytes.withUnsafeBytes { rawValue in
                var key = MDB_val(rawKey)
                var value = MDB_val(rawValue)
                return mdb_put(pointer, database, &key, &value, 0)
            }
        }
        try check("writing a record", result)
    }

    /// Returns the unchecked entry at `index`, or nil if it is missing. Valid until the transaction ends.
    func entry(at index: LogIndex, in database: MDB_dbi) throws(LMDBError) -> UnsafeRawBufferPointer? {
        var value = MDB_val()
        let result = withUnsafeBytes(of: index.rawValue.bigEndian) { raw in
            var key = MDB_val(raw)
            return mdb_get(pointer, database, &key, &value)
        }
        if result == MDB_NOTFOUND { return nil }
        try check("reading an entry", result)
        return UnsafeRawBufferPointer(value)
    }

    /// Returns the position of the entry at `index`, or nil if it is corrupt or missing.
    func position(of index: LogIndex, in table: MDB_dbi) throws(LMDBError) -> LogID? {
        guard let bytes = try entry(at: index, in: table), let header = try? EntryHeader.verify(bytes),
            header.index == index
        else { return nil }
        return header.id
    }

    /// Writes the entry at `index`, and replaces a present one.
    func replace(
        _ bytes: UnsafeRawBufferPointer, at index: LogIndex, in database: MDB_dbi
    ) throws(LMDBError) {
        let result = withUnsafeBytes(of: index.rawValue.bigEndian) { raw in
            var key = MDB_val(raw)
            var value = MDB_val(bytes)
            return mdb_put(pointer, database, &key, &value, 0)
        }
        try check("writing an entry", result)
    }

    /// Opens the main table, which holds the records and the roots of the named tables.
    func openMain() throws(LMDBError) -> MDB_dbi {
        var database = MDB_dbi()
        try check("opening the main table", mdb_dbi_open(pointer, nil, 0, &database))
        return database
    }

    /// Opens a named table. Returns nil if it does not exist and `creating` is false.
    func open(_ name: String, creating: Bool) throws(LMDBError) -> MDB_dbi? {
        var database = MDB_dbi()
        let result = mdb_dbi_open(pointer, name, creating ? UInt32(MDB_CREATE) : 0, &database)
        if result == MDB_NOTFOUND { return nil }
        try check("opening a table", result)
        return database
    }

    func pageCount(of database: MDB_dbi) throws(LMDBError) -> Int {
        var statistics = MDB_stat()
        try check("measuring a table", mdb_stat(pointer, database, &statistics))
        return statistics.ms_branch_pages + statistics.ms_leaf_pages + statistics.ms_overflow_pages
    }

    func removeAll(in database: MDB_dbi) throws(LMDBError) {
        try check("emptying a table", mdb_drop(pointer, database, 0))
    }
}

extension MDB_val {
    init(_ raw: UnsafeRawBufferPointer) {
        self.init(mv_size: raw.count, mv_data: UnsafeMutableRawPointer(mutating: raw.baseAddress))
    }
}

extension UnsafeRawBufferPointer {
    init(_ value: MDB_val) { self.init(start: value.mv_data, count: value.mv_size) }
}
