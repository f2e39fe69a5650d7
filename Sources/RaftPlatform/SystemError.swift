/// The error of a system call.
package struct SystemError: FileError, CustomStringConvertible {
    package let code: CInt

    package init(code: CInt) { self.code = code }

    /// Keeps only the code, for callers that write their own message.
    package init(system code: CInt, _ action: String, _ path: String) { self.code = code }

    /// Returns the error of the last system call of this thread.
    package static func last() -> SystemError { SystemError(code: errno) }

    package var description: String { String(cString: strerror(code)) }
}
