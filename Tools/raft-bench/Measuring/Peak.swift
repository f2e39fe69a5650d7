/// The function that finds the highest value of something that changes.
enum Peak {
    /// Runs `work`, and returns the highest value that `sample` had before, meanwhile, or afterwards.
    static func of(
        _ sample: @escaping @Sendable () -> Double, every pause: Duration = .milliseconds(50),
        during work: () async throws -> Void
    ) async rethrows -> Double {
        let first = sample()
        let sampler = Task {
            var highest = first
            while (try? await Task.sleep(for: pause)) != nil { highest = max(highest, sample()) }
            return max(highest, sample())
        }
        do {
            defer { sampler.cancel() }
            try await work()
        }
        return await sampler.value
    }
}
