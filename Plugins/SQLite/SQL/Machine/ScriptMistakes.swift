#if SQLite
// The places of mistakes in a script. A client finds them in its own text, because the error of a logged entry never
// changes.

extension SQLError {
    /// Returns the line in which the failed statement of a script begins, from 1; nil if that is not known.
    /// - Parameter script: The only text of the command or the query.
    public func line(in script: String) -> Int? {
        guard let failed = failedStatement else { return nil }
        return StatementOutline.firstResult(in: script) { $0.statement == failed ? $0.line : nil }
    }

    /// Returns advice if an invalid statement has an invisible character outside quotes and comments; otherwise nil.
    ///
    /// Text from a web page has no-break spaces. SQLite takes each character beyond ASCII for a part of a name.
    /// - Parameter script: The only text of the command or the query.
    public func adviceOnHiddenCharacter(in script: String) -> String? {
        guard code == .invalid, let failed = failedStatement else { return nil }
        return StatementOutline.firstResult(in: script) { lexeme -> String? in
            guard lexeme.statement == failed, !"'\"`[".utf8.contains(lexeme.bytes[0]) else { return nil }
            let hidden = String(decoding: lexeme.bytes, as: UTF8.self).unicodeScalars.lazy.map(\.properties)
                .first { $0.isWhitespace || $0.generalCategory == .format }
            guard let hidden else { return nil }
            return "line \(lexeme.line) has an invisible \(hidden.name?.lowercased() ?? "character"): "
                + (hidden.isWhitespace ? "replace it with an ordinary space" : "remove it")
        }
    }

    /// The number of the failed statement of a text, also if it is the first, for which ``statement`` is nil.
    private var failedStatement: Int? {
        if let statement { return statement }
        // The checks at the end of a command have no number either. SQLite gives all violations of foreign keys these
        // words, and no code tells whether one was deferred.
        let mayBeOfEnd = self == Frame.unpaired || message.hasPrefix("FOREIGN KEY constraint failed")
        return [.invalid, .constraint, .notAllowed].contains(code) && !mayBeOfEnd ? 1 : nil
    }
}

extension SQLStatement {
    /// The first line with a `--` comment that hides SQL behind a carriage return, from 1; nil if there is none.
    ///
    /// An editor shows a new line after a CR, but SQLite ends the comment only at LF, and silently skips that SQL.
    public var lineWithHiddenSQL: Int? {
        let carriageReturn = UInt8(ascii: "\r")
        guard sql.utf8.contains(carriageReturn) else { return nil }
        return StatementOutline.firstResult(in: sql) { lexeme -> Int? in
            guard lexeme.bytes.starts(with: "--".utf8) else { return nil }
            let hidesSQL = lexeme.bytes.split(separator: carriageReturn).contains { line in
                let text = line.drop(while: " \t".utf8.contains)
                return !text.isEmpty && !text.starts(with: "--".utf8)
            }
            return hidesSQL ? lexeme.line : nil
        }
    }
}
#endif
