#if SQLite
import GRDBSQLite

#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

/// Returns a function of SQLite that Swift does not import, because it is optional; nil if the library lacks it.
func sqliteFunction<Function>(_ name: String, as type: Function.Type) -> Function? {
    // RTLD_DEFAULT, a macro that Swift does not import.
    #if canImport(Darwin)
    let everywhere = UnsafeMutableRawPointer(bitPattern: -2)
    #else
    let everywhere: UnsafeMutableRawPointer? = nil
    #endif
    return dlsym(everywhere, name).map { unsafeBitCast($0, to: type) }
}

/// Calls a variadic function of SQLite whose arguments are integers or pointers. Does nothing if the library lacks it.
func callVariadic(_ name: String, fixed: (first: Int, second: Int?), variadic: (first: Int, second: Int)) {
    typealias Function = @convention(c) (Int, Int, Int, Int, Int, Int, Int, Int, Int, Int) -> Int32
    guard let function = sqliteFunction(name, as: Function.self) else { return }
    // Apple silicon expects variadic arguments on the stack, which begins with the ninth argument. Other systems expect
    // them behind the fixed ones. A variadic function ignores what it does not expect, so they are in both places.
    let (first, second) = variadic
    if let next = fixed.second {
        _ = function(fixed.first, next, first, second, 0, 0, 0, 0, first, second)
    } else {
        _ = function(fixed.first, first, second, 0, 0, 0, 0, 0, first, second)
    }
}

/// Limits the memory of SQLite in this process. Apple's build may lack the function, and then has no limit.
func limitSQLiteHeap(to bytes: Int64) {
    #if canImport(Darwin)
    _ = sqliteFunction("sqlite3_hard_heap_limit64", as: (@convention(c) (Int64) -> Int64).self)?(bytes)
    #else
    sqlite3_hard_heap_limit64(bytes)
    #endif
}
#endif
