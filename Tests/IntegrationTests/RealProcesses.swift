import Testing

/// All tests that start nodes as processes. They run one after the other, because each needs the whole host.
@Suite("Real processes", .serialized)
enum RealProcesses {}
