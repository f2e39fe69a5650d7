import RaftCoding
import Testing

@Suite("Strict decoding, and fields that are renamed or dropped (C7)")
struct StrictDecodingTests {
    private enum Level: Codable, Equatable { case gold }

    private struct Former: Codable, Equatable {
        var name = "ada"
        var plan: String?
        var level: Level?
    }

    private struct Careless: Codable, Equatable {
        var name = "ada"
        var tier: String?
    }

    private struct Declared: EvolvedCodable, Equatable {
        static var fieldChanges: [FieldChange] { [.renamed("plan", to: "tier"), .dropped("level")] }
        var name = "ada"
        var tier: String?
    }

    private enum FormerCommand: Codable, Equatable {
        case subscribe(plan: String?)
        case reset
    }

    private enum CarelessCommand: Codable { case subscribe(tier: String?) }

    private enum DeclaredCommand: EvolvedCodable, Equatable {
        static var fieldChanges: [FieldChange] {
            [.renamed("subscribe", to: "join"), .renamed("subscribe.plan", to: "tier")]
        }
        case join(tier: String?)
        case reset
    }

    private func convert<Value: Decodable>(_ value: some Encodable, to type: Value.Type) throws -> Value {
        try BinaryCoder.decode(type, from: BinaryCoder.encode(value), strictly: true)
    }

    private func problem(_ value: some Encodable, as type: (some Decodable).Type) -> String? {
        do {
            _ = try convert(value, to: type)
            return nil
        } catch {
            return "\(error)"
        }
    }

    @Test("A stored field that the type does not read is named, wherever it is")
    func unread() {
        let expected = "has the field \"plan\", which Careless does not read"
        #expect(problem(Former(plan: "gold"), as: Careless.self) == expected)
        #expect(problem([Former(), Former(plan: "gold")], as: [Careless].self) == expected)
        #expect(problem(["a": [1: Former(plan: "gold")]], as: [String: [Int: Careless]].self) == expected)
        #expect(problem([Former(plan: "gold")], as: [Careless?].self)?.contains("\"plan\"") == true)
        #expect(problem(Former(level: .gold), as: Careless.self)?.contains("\"level\"") == true)
        #expect(
            problem(FormerCommand.subscribe(plan: "gold"), as: CarelessCommand.self)
                == "has the field \"subscribe.plan\", which CarelessCommand does not read")
        #expect(
            problem(FormerCommand.reset, as: CarelessCommand.self)
                == "has the case \"reset\", which CarelessCommand does not have")
    }

    @Test("A value of another type is reported with its field")
    func changedType() {
        #expect(problem([["name": 3]], as: [Careless].self)?.hasSuffix(", in the field \"name\"") == true)
    }

    @Test("Nil fields pass, and a decoding that is not strict skips any field")
    func harmless() throws {
        #expect(problem(Former(), as: Careless.self) == nil)
        #expect(problem(["name": "ada", "plan": nil], as: Careless.self) == nil)
        #expect(try BinaryCoder.decode(Careless.self, from: BinaryCoder.encode(Former(plan: "gold"))) == Careless())
    }

    @Test("A derived field passes, because it is written again, unless its value has changed")
    func derived() {
        struct Square: Codable {
            enum CodingKeys: CodingKey { case side, area }
            var side: Int

            init(from decoder: any Decoder) throws {
                side = try decoder.container(keyedBy: CodingKeys.self).decode(Int.self, forKey: .side)
            }

            func encode(to encoder: any Encoder) throws {
                var container = encoder.container(keyedBy: CodingKeys.self)
                try container.encode(side, forKey: .side)
                try container.encode(side * side, forKey: .area)
            }
        }
        #expect(problem(["side": 3, "area": 9], as: Square.self) == nil)
        #expect(problem(["side": 3, "area": 8], as: Square.self)?.contains("\"area\"") == true)
    }

    @Test("Neither `try?` nor a shorter sequence hides lost data")
    func swallowed() {
        struct Lenient: Decodable {
            enum CodingKeys: CodingKey { case price }
            init(from decoder: any Decoder) throws {
                _ = try? decoder.container(keyedBy: CodingKeys.self).decode(Int.self, forKey: .price)
            }
        }
        struct First: Decodable {
            init(from decoder: any Decoder) throws {
                var container = try decoder.unkeyedContainer()
                _ = try container.decode(Int.self)
            }
        }
        #expect(problem(["price": 3], as: Lenient.self) == nil)
        #expect(problem(["price": 3.5], as: Lenient.self)?.contains("\"price\"") == true)
        #expect(problem([1], as: First.self) == nil)
        #expect(problem([1, 2], as: First.self) != nil)
    }

    @Test("Wide integers, nested optionals and the fields of a superclass count as read")
    func allWaysToRead() {
        struct Rare: Codable {
            var wide: [Int128] = [.max]
            var unsigned = UInt128.max
            var nested: Int?? = .some(nil)
            var range = 1...3
            var time = Duration.seconds(1)
        }
        class Base: Decodable { var base = 1 }
        final class Derived: Base {
            enum CodingKeys: CodingKey { case other }
            required init(from decoder: any Decoder) throws {
                try super.init(from: decoder.container(keyedBy: CodingKeys.self).superDecoder())
            }
        }
        // Without an encoding, no field can pass as derived.
        struct Opaque<Value: Decodable>: Decodable {
            init(from decoder: any Decoder) throws { _ = try Value(from: decoder) }
        }
        #expect(problem(Rare(), as: Opaque<Rare>.self) == nil)
        #expect(problem(["super": ["base": 2]], as: Derived.self) == nil)
        #expect(problem(["super": ["base": 2, "lost": 3]], as: Derived.self)?.contains("super.lost") == true)
    }

    @Test("A declared rename keeps the stored bytes, and a declared drop discards its field")
    func declared() throws {
        #expect(try convert([Former(plan: "gold", level: .gold)], to: [Declared?].self) == [Declared(tier: "gold")])
        #expect(try BinaryCoder.encode([Declared(tier: "gold")]) == BinaryCoder.encode([Former(plan: "gold")]))
        #expect(try convert(FormerCommand.subscribe(plan: "gold"), to: DeclaredCommand.self) == .join(tier: "gold"))
        #expect(try convert(DeclaredCommand.join(tier: "gold"), to: FormerCommand.self) == .subscribe(plan: "gold"))
        #expect(try convert(DeclaredCommand.reset, to: FormerCommand.self) == .reset)
    }

    @Test("A declared type also reads what a careless release has written, but no other field")
    func bothNames() throws {
        #expect(try convert(Careless(tier: "gold"), to: Declared.self) == Declared(tier: "gold"))
        #expect(problem(["name": "ada", "fax": "1"], as: Declared.self)?.contains("\"fax\"") == true)
        #expect(problem(["name": "ada", "plan": "a", "tier": "b"], as: Declared.self)?.contains("twice") == true)
    }

    @Test("A name that is declared cannot be reused, unless it is renamed itself")
    func reusedNames() throws {
        struct Reusing: EvolvedCodable {
            static var fieldChanges: [FieldChange] { [.renamed("plan", to: "tier"), .dropped("note")] }
            var plan: String?
            var note: String?
        }
        struct Shifted: EvolvedCodable, Equatable {
            static var fieldChanges: [FieldChange] { [.renamed("a", to: "b"), .renamed("b", to: "c")] }
            var b: Int?
            var c: Int?
        }
        #expect(throws: BinaryCodingError.self) { try BinaryCoder.encode(Reusing(plan: "gold")) }
        #expect(throws: BinaryCodingError.self) { try BinaryCoder.encode(Reusing(note: "lost")) }
        #expect(try convert(["b": 2], to: Shifted.self) == Shifted(c: 2))
        #expect(try convert(Shifted(b: 1, c: 2), to: [String: Int].self) == ["a": 1, "b": 2])
    }

    @Test("Corrupt bytes never trap in a strict decoding")
    func corrupt() throws {
        let valid = try BinaryCoder.encode([Former(plan: "gold", level: .gold)])
        for position in valid.indices {
            for byte in UInt8.min...32 {
                var bytes = valid
                bytes[position] = byte
                _ = try? BinaryCoder.decode([Declared].self, from: bytes, strictly: true)
                _ = try? BinaryCoder.decode([Careless].self, from: bytes, strictly: true)
            }
        }
    }
}
