import FoundationEssentials
import RaftClient
import RaftCore
import Testing

@testable import RaftService

@Suite("Dates and durations in the JSON of commands and outputs")
struct ReadableJSONTests {
    private enum Sample: Codable {
        case date(at: Date)
        case wait(time: Duration?)
        case nested(times: [String: [Duration?]])
        case other(data: Data, pair: [Int], text: String, flag: Bool, ratio: Double)
    }

    private struct Echo: StateMachine, Codable {
        func apply(_ command: Sample, at entry: EntryPosition) -> Sample { command }
    }

    private func echo(_ json: String) throws -> String {
        let translator = JSONTranslator(Echo.self, named: "echo")
        let command = try translator.translate(Array(json.utf8), .command)
        var output: [UInt8] = []
        try Echo.encodeOutput(command.withUnsafeBytes { try Echo.decodeCommand($0) }, into: &output)
        return String(decoding: try translator.translate(output, .output), as: UTF8.self)
    }

    @Test(
        "An output is written as its command is read",
        arguments: [
            #"{"date":{"at":"2030-01-31T12:00:00Z"}}"#, #"{"date":{"at":"1969-01-31T12:00:00.023Z"}}"#,
            #"{"wait":{"time":"4s"}}"#, #"{"wait":{}}"#, #"{"nested":{"times":{"a":["-250ms",null,"0s"]}}}"#,
            #"{"other":{"data":"AQI=","flag":true,"pair":[0,4],"ratio":0.5,"text":"60s"}}"#,
        ])
    func roundTrip(json: String) throws { #expect(try echo(json) == json) }

    @Test("The texts have their usual meaning")
    func meaning() throws {
        let date = try JSONDecoder().decode(ReadableJSON<Date>.self, from: Data(#""1970-01-01T01:30:02.5+01:30""#.utf8))
        #expect(date.value.timeIntervalSince1970 == 2.5)
        #expect(
            try JSONDecoder().decode(ReadableJSON<Duration>.self, from: Data(#""1.5m""#.utf8)).value == .seconds(90))
    }

    @Test(
        "An error shows the place and the form",
        arguments: [
            (#"{"date":{"at":1700000000}}"#, "at date.at: expected a date as in RFC 3339"),
            (#"{"date":{"at":"2030-02-30T12:00:00Z"}}"#, "RFC 3339"),
            (#"{"date":{"at":"2030-01-31T12:00:00"}}"#, "RFC 3339"),
            (#"{"wait":{"time":4}}"#, "at wait.time: expected a duration with its unit"),
        ])
    func mistakes(json: String, reason: String) {
        let error = #expect(throws: CommandRefused.self) { try echo(json) }
        #expect(error?.description.contains(reason) == true)
    }

    @Test("Integers of 128 bits pass unchanged")
    func wideIntegers() throws {
        struct Wide: Codable { var number: Int128 }
        let json = Data(#"{"number":36893488147419103232}"#.utf8)
        #expect(try JSONEncoder().encode(JSONDecoder().decode(ReadableJSON<Wide>.self, from: json)) == json)
    }

    @Test("Extreme values are written without a crash")
    func extremes() throws {
        _ = try JSONEncoder().encode(ReadableJSON([Duration.seconds(Int64.max), .seconds(Int64.min)]))
        _ = try JSONEncoder().encode(ReadableJSON([.nan, .infinity, -9e11].map { Date(timeIntervalSince1970: $0) }))
    }
}
