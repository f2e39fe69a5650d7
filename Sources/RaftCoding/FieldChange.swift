import Synchronization

/// A `Codable` type whose stored fields differ from its properties, because a release has renamed or removed some.
///
/// ```swift
/// extension Account: EvolvedCodable {
///     static var fieldChanges: [FieldChange] { [.renamed("plan", to: "tier"), .dropped("fax")] }
/// }
/// ```
///
/// Only ``BinaryCoder`` applies the changes, so the type's JSON has the new names. Keep each declaration for as long as
/// a log, a snapshot or a backup may have the field, and do not reuse its name.
public protocol EvolvedCodable: Codable {
    /// The changes since the first release. It must be a constant.
    static var fieldChanges: [FieldChange] { get }
}

/// The declaration that a stored field of an ``EvolvedCodable`` type was renamed or dropped.
///
/// A field is named by its path of stored names, separated by dots. For an enum, `"subscribe"` is a case, and
/// `"subscribe.plan"` is a label of that case.
public struct FieldChange: Sendable {
    fileprivate let path: ArraySlice<Substring>
    /// The name of the property; nil for a field that is dropped.
    fileprivate let newName: Substring?

    /// Declares that the field at `path` belongs to the property, case or label `name`.
    ///
    /// The field is still written with its stored name, so earlier releases can read it. Both names are read.
    public static func renamed(_ path: String, to name: String) -> FieldChange {
        FieldChange(path: path.split(separator: ".")[...], newName: name.split(separator: ".").last ?? "")
    }

    /// Declares that the field at `path` is discarded when it is read.
    ///
    /// It is no longer written either, so an earlier release can read new data only if the field was optional there.
    public static func dropped(_ path: String) -> FieldChange {
        FieldChange(path: path.split(separator: ".")[...], newName: nil)
    }
}

extension FieldChange {
    /// The changes of the types that an encoding has met.
    final class Collector: Sendable {
        fileprivate let changes = Mutex<[ObjectIdentifier: [FieldChange]]>([:])

        func add(_ type: any EvolvedCodable.Type) {
            let id = ObjectIdentifier(type)
            let declared = type.fieldChanges
            changes.withLock { $0[id] = declared }
        }
    }

    /// The collector of the present encoding. It is no part of the encoder, so that other types pay nothing for it.
    @TaskLocal static var collector: Collector?

    /// Returns the sorted paths of the fields that the types within a state declare as dropped.
    /// - Parameter onProgress: Called regularly. It may block, and cancels by an error.
    package static func droppedPaths(
        in value: some Encodable, onProgress: @escaping () throws -> Void
    ) throws -> [String] {
        let found = Collector()
        try $collector.withValue(found) { try BinaryCoder.withEncodedState(value, onProgress: onProgress) { _ in } }
        let dropped = found.changes.withLock { $0 }.values.joined().filter { $0.newName == nil }
        return dropped.map { $0.path.joined(separator: ".") }.sorted()
    }
}

extension BinarySource {
    /// The names that the fields of a translated value have.
    enum Naming { case stored, properties }

    /// Returns a copy of the value at `offset` in which these changes are applied.
    func translate(at offset: Int, to naming: Naming, _ changes: [FieldChange]) throws(BinaryCodingError) -> [UInt8] {
        var bytes: [UInt8] = []
        // The value may be a whole state, so leave space for longer names, or the array would grow by a second copy.
        bytes.reserveCapacity(2 * (try end(ofValueAt: offset, limit: buffer.count) - offset))
        try appendTranslation(at: offset, to: naming, changes: changes, into: &bytes)
        return bytes
    }

    private func appendTranslation(
        at offset: Int, to naming: Naming, changes: [FieldChange], into bytes: inout [UInt8]
    ) throws(BinaryCodingError) {
        guard !changes.isEmpty, try byte(at: offset) == BinaryTag.fields else {
            return bytes.append(raw: slice(offset..<(try end(ofValueAt: offset, limit: buffer.count))))
        }
        let own = changes.filter { $0.path.count == 1 }
        var translated: [(name: Substring, offset: Int, changes: [FieldChange])] = []
        for field in try FieldIndex(sorted: try contents(of: BinaryTag.fields, at: offset), of: self) {
            let found = try text(in: field)[...]
            let renamed = own.first { $0.newName == found }
            let declared = own.first { $0.path.first == found }
            guard naming == .properties || declared == nil || renamed != nil else {
                throw .misuse("has the property \"\(found)\", but that name is declared as renamed or dropped")
            }
            // Stored data has the new name only if a release without the declaration has written it.
            let change = naming == .stored ? renamed : declared ?? renamed
            let stored = change?.path.first ?? found
            guard let name = naming == .stored || change == nil ? stored : change?.newName else { continue }
            let inner = changes.filter { $0.path.count > 1 && $0.path.first == stored }
                .map { FieldChange(path: $0.path.dropFirst(), newName: $0.newName) }
            translated.append((name, field.upperBound, inner))
        }
        translated.sort { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }
        for (field, next) in zip(translated, translated.dropFirst()) where field.name.utf8.elementsEqual(next.name.utf8)
        {
            throw .misuse("has the field \"\(field.name)\" twice, under its former and its new name")
        }
        bytes.append(tag: BinaryTag.fields, UInt32(0))
        let start = bytes.count
        for field in translated {
            try bytes.append(lengthAndTextOf: String(field.name))
            try appendTranslation(at: field.offset, to: naming, changes: field.changes, into: &bytes)
        }
        guard let length = UInt32(exactly: bytes.count - start) else { throw .tooLarge }
        bytes.withUnsafeMutableBytes {
            $0.storeBytes(of: length.littleEndian, toByteOffset: start - 4, as: UInt32.self)
        }
    }
}
