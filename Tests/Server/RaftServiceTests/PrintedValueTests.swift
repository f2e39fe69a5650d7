import FoundationEssentials
import RaftBackups
import RaftCore
import RaftPlatform
import RaftTesting
import RaftTracing
import Testing

@testable import RaftService

/// The seeds are fixed, and a failure names its own, so `make test TESTS=PrintedValueTests` replays it.
@Suite("Each printed value parses back to itself")
struct PrintedValueTests {
    private static let seeds: [UInt64] = [1, 2, 3, 4]

    /// Returns a number of any magnitude up to `Int64.max`, which is a multiple of one of the units.
    private func number(of units: [UInt64], _ random: inout SeededRandom) -> UInt64 {
        let number = random.next() >> random.next(in: 1...63)
        return number - number % units[random.index(below: units.count)]
    }

    @Test("A duration", arguments: seeds)
    func duration(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        let units: [UInt64] = [1, 1000, 1_000_000, 1_000_000_000, 60_000_000_000, 86_400_000_000_000]
        for _ in 0..<300 {
            let duration = DurationText(number(of: units, &random))
            #expect(DurationText(duration.description) == duration)
        }
    }

    @Test("A size", arguments: seeds)
    func size(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        for _ in 0..<300 {
            let size = ByteCountText(Int(number(of: [1, 1 << 10, 1 << 20, 1 << 30, 1 << 40], &random)))
            #expect(ByteCountText(size.description) == size)
        }
    }

    @Test("An address, in whichever form it was written", arguments: seeds)
    func address(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        func name(_ alphabet: String) -> String {
            let letters = Array(alphabet)
            return String((0...random.index(below: 12)).map { _ in letters[random.index(below: letters.count)] })
        }
        for _ in 0..<60 {
            let port = name("0123456789").prefix(4)
            let texts = [
                "unix:\(name("/.a:é "))", "unix:///\(name("/a@"))", "unix:@\(name("/@a"))",
                "tcp:\(name("aZ1.-_")):\(port)", "TCP://\(name("a1.")):\(port)/", "tcp://[:\(name("0f:%"))]:\(port)",
            ]
            for text in texts {
                let address = try RaftAddress(text)
                #expect(try RaftAddress(address.description) == address)
            }
        }
    }

    @Test("A time of a log, of an archive, and in JSON", arguments: seeds)
    func time(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        for _ in 0..<60 {
            let microseconds = random.next(in: 0...UInt64.max / 1000)
            let logged = Timestamp(nanoseconds: microseconds * 1000).description
            #expect(MomentArgument(argument: logged)?.time == .microseconds(microseconds))
            let archived = ArchiveFolder.text(ofTime: microseconds / 1000)
            #expect(MomentArgument(argument: archived)?.time == .milliseconds(microseconds / 1000))
            let date = try #require(DateText(archived)).date
            let json = try JSONEncoder().encode(ReadableJSON(date))
            #expect(try JSONDecoder().decode(ReadableJSON<Date>.self, from: json).value == date)
        }
    }
}
