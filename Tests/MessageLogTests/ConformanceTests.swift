import MessageLog
import RaftCrashRecorder
import RaftTesting
import TestHelpers
import Testing

@Test("The message log conforms, also with power cuts, a full disk and corruption", .slow)
func conformance() async throws {
    var options = StoredStateMachineConformanceOptions()
    options.recorder = .systemCalls
    let suite = StoredStateMachineConformance(
        options: options, make: { directory in MessageLog(in: directory + "/messages") },
        command: { random in
            // Some messages span disk sectors, and some are too long.
            let length = random.chance(100) ? 70_000 : random.index(below: 400)
            return .append(message: String(repeating: "\(random.index(below: 9))", count: length))
        },
        queries: [.messages(from: 3)], state: { try $0.read(from: 0, limit: $0.count) })
    try await suite.check().requireConformance()
}
