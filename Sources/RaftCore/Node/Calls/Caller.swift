/// The kind of code that makes a call. It decides whether the call may wait for others, and lend its thread.
package enum Caller: Sendable {
    /// A task that waits for the outcome, in a function without isolation.
    case task
    /// A task that does not wait, and probably submits more.
    case pipeline
    /// Any other code, such as a server on its event loop. Its calls never wait, and its thread is never borrowed.
    case other
}
