import Glibc

/// The error of a system call.
package struct SystemError: Error, CustomStringConvertible {
    package let code: CInt

    /// Returns the error of the last system call of this thread.
    package static func last() -> SystemError { SystemError(code: errno) }

    package var description: String { String(cString: strerror(code)) }
}
