import Glibc

/// Writes out the buffered output, so that it appears at once in a pipe.
func flush() { fflush(nil) }
