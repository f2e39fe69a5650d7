#if SQLite
// The places of mistakes in a script. A client finds them in its own text, because the error of a logged entry never
// changes.

extension SQLError {
    /// Returns the line in which the failed statement of a script begins, from 1; nil if that is not known.
    /// - Parameter script: The only text of the command or the query.
    public func line(in script: String) -> Int? {
        // The first statement has no number in an error. Neither have the checks at the end of a command, such as those
        // of deferred foreign keys, so only invalid SQL is known to be in that statement.
        guard let failed = statement ?? (code == .invalid ? 1 : nil) else { return nil }
        return StatementOutline.firstResult(in: script) { $0.statement == failed ? $0.line : nil }
    }
}

extension SQLStatement {
    /// The first place that SQLite would read otherwise than an editor shows it, with advice; nil if there is none.
    ///
    /// Such a statement may succeed with another effect, so check a text that a person has saved before you send it.
    public var hiddenMistake: (line: Int, advice: String)? {
        guard sql.utf8.contains(where: { $0 >= 0x80 || "\r`".utf8.contains($0) }) else { return nil }
        return StatementOutline.firstResult(in: sql) { lexeme in lexeme.hiddenMistake.map { (lexeme.line, $0) } }
    }
}

extension StatementOutline.Lexeme {
    fileprivate var hiddenMistake: String? {
        if bytes.starts(with: "--".utf8) {
            // An editor shows a new line after a CR, but SQLite ends the comment only at LF.
            let hidesSQL = bytes.split(separator: UInt8(ascii: "\r")).contains { line in
                let text = line.drop(while: " \t".utf8.contains)
                return !text.isEmpty && !text.starts(with: "--".utf8)
            }
            guard hidesSQL else { return nil }
            return "has a comment that ends in CR alone, so SQLite would skip what follows: save it with LF or CRLF"
        }
        if bytes.starts(with: "```".utf8) { return "has a fence of Markdown: keep only the text between the fences" }
        guard statement != nil, !"'\"`[".utf8.contains(bytes[0]), bytes.contains(where: { $0 >= 0x80 }) else {
            return nil
        }
        // SQLite takes each character beyond ASCII for a part of a name. Joiners belong to the words of some scripts.
        let hidden = String(decoding: bytes, as: UTF8.self).unicodeScalars.lazy.map(\.properties)
            .first { $0.isWhitespace || $0.generalCategory == .format && !$0.isJoinControl }
        guard let hidden else { return nil }
        let repair = hidden.isWhitespace ? "replace it with an ordinary space" : "remove it"
        return "has an invisible \(hidden.name?.lowercased() ?? "character"): \(repair), or quote a name that needs it"
    }
}
#endif
