import RaftCore

extension ByteWriter {
    /// Writes the span, flags, the start if a flag says that there is one, and the number of skipped changes.
    mutating func write(_ watch: WatchRequest) throws(KeyValueError) {
        try write(watch.span)
        let flags = [
            watch.start != nil, watch.withPrevious, watch.omitting.contains(.put), watch.omitting.contains(.delete),
            watch.reportsProgress, watch.isCreated,
        ]
        write(flags.reversed().reduce(0 as UInt8) { $0 << 1 | ($1 ? 1 : 0) })
        if let start = watch.start { write(start) }
        writeCount(watch.skipped)
    }

    /// Writes the kind, the revision, and the events if the kind has them.
    mutating func write(_ update: WatchUpdate) {
        switch update {
        case .created(let revision):
            write(0 as UInt8)
            write(revision)
        case .events(let events, let revision):
            write(1 as UInt8)
            write(revision)
            writeCount(events.count)
            for event in events { write(event) }
        case .progress(let revision):
            write(2 as UInt8)
            write(revision)
        }
    }
}

extension ByteReader {
    mutating func readWatch() throws -> WatchRequest {
        var watch = WatchRequest(try readSpan())
        let flags = try readByte(below: 1 << 6)
        func has(_ bit: UInt8) -> Bool { flags >> bit & 1 == 1 }
        if has(0) { watch.start = try read(Revision.self) }
        watch.withPrevious = has(1)
        if has(2) { watch.omitting.insert(.put) }
        if has(3) { watch.omitting.insert(.delete) }
        watch.reportsProgress = has(4)
        watch.isCreated = has(5)
        watch.skipped = Int(try read(UInt32.self))
        return watch
    }

    mutating func readWatchUpdate() throws -> WatchUpdate {
        let kind = try readByte(below: 3)
        let revision: Revision = try read()
        switch kind {
        case 0: return .created(at: revision)
        case 1:
            return .events(try readList { try $0.readEvent() }, through: revision)
        default: return .progress(through: revision)
        }
    }
}
