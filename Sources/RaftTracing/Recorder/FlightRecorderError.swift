internal import RaftPlatform

/// The reason why a flight recorder could not be created, in one line.
package struct FlightRecorderError: Error, CustomStringConvertible, Sendable {
    package let description: String

    /// - Parameter action: What failed, such as `create FILE`.
    init(_ action: String, _ code: CInt) {
        self.init("\(action): \(SystemError(code: code).descriptionOnFile)")
    }

    /// - Parameter failure: What failed, and why.
    init(_ failure: String) { description = "the flight recorder cannot \(failure)" }
}
