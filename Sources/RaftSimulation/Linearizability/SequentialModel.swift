/// A specification of an object by its behaviour when operations come one after the other. Histories of concurrent
/// operations are checked against it.
///
/// ```swift
/// struct Counter: SequentialModel {
///     enum Call { case add(Int), get(answered: Int) }
///     let initialState = 0
///     func apply(_ call: Call, to total: Int) -> Int? {
///         switch call {
///         case .add(let amount): total + amount
///         case .get(let answered): answered == total ? total : nil
///         }
///     }
/// }
/// ```
public protocol SequentialModel {
    /// The state of the object.
    associatedtype State: Hashable
    /// A call together with its result.
    associatedtype Operation

    /// The state before the first operation.
    var initialState: State { get }

    /// Returns the state after an operation, or `nil` if the operation would have had another result in this state.
    ///
    /// An operation with an unknown outcome has no result to compare: return the state that it leads to.
    func apply(_ operation: Operation, to state: State) -> State?

    /// Whether an operation never changes any state. Such operations are put in their place without searching, which
    /// makes large histories cheap; `false`, the default, is always correct.
    func isReadOnly(_ operation: Operation) -> Bool
}

extension SequentialModel {
    /// Returns `false`: no operation is known to be read-only.
    public func isReadOnly(_ operation: Operation) -> Bool { false }
}
