#if TestBuild
import RaftCore
import Testing

/// A mutation, and a function that returns whether its rule holds on one engine, driver or applier.
///
/// For rules that are not about safety, only such a check finds the mutation.
typealias RuleCheck = (mutation: Mutation, holds: @Sendable (RaftOptions) throws -> Bool)

/// Expects that the rule holds and, in the build of `make prove`, that its mutation breaks it.
func check(_ rule: RuleCheck) throws {
    #expect(try rule.holds(RaftOptions()), "the rule of \(rule.mutation) does not hold")
    guard Mutation.hasSwitches else { return }
    var options = RaftOptions()
    options.mutation = rule.mutation
    #expect(try !rule.holds(options), "the test does not find the mutation \(rule.mutation)")
}
#endif
