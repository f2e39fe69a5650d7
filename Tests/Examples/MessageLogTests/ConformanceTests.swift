import MessageLog
import RaftTesting
import TestHelpers
import Testing

#if os(Linux)
import RaftCrashRecorder
#endif

@Test("The message log conforms, also with power cuts, a full disk and corruption", .slow)
func conformance() async throws {
    var options = StoredStateMachineConformanceOptions()
    #if os(Linux)
    options.recorder = .systemCalls
    #else
    options.recorder = nil  // The checks that need it are skipped.
    #endif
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
