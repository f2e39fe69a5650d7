#!/bin/bash
# Rejects what makes comments, messages and signatures hard to read: doc comments whose first line needs its neighbour,
# nonstandard or ambiguous words, functions with three or more unlabelled parameters, and lines over 120 columns.
# Prints each place as FILE:LINE with what to write instead, and exits 1 when there is one.
#
# usage: scripts/check-words.sh [PATH…]    files or directories; by default all of the repository's sources and pages
set -euo pipefail
[ $# -gt 0 ] || { cd "$(dirname "$0")/.."; set -- *.md Documentation.docc Package.swift Sources Plugins Tools Examples Tests scripts packaging; }

find "$@" \( -name '.build*' -o -name '*.pb.swift' \) -prune -o \( -name '*.swift' -o -name '*.md' -o -name '*.sh' \) -type f -print0 |
LC_ALL=C sort -z | LC_ALL=C xargs -0 awk '
function complain(why) { print FILENAME ":" FNR ": " why; failed = 1 }
# Returns the comment and the string literals of a line of Swift, without interpolations.
function literals(line,    i, character, isText, depth, outer, result) {
    for (i = 1; i <= length(line); i++) {
        character = substr(line, i, 1)
        if (isText && character == "\\") {
            if (substr(line, ++i, 1) == "(") { outer[++depth] = 1; isText = 0; result = result " X " } else result = result " "
        } else if (character == "\"") { isText = !isText; result = result character }
        else if (isText) result = result character
        else if (substr(line, i, 2) == "//") return result " " substr(line, i)
        else if (character == "(") outer[++depth] = 0
        else if (character == ")" && depth) isText = outer[depth--]
    }
    return result
}
# Returns the part of the current line that is English and not code, in lower case.
function prose(    line) {
    line = $0
    if (FILENAME ~ /\.md$/ && line ~ /^ *```/) fenced = !fenced
    if (fenced || swift && texts % 2) { if (line !~ /^ *\/\// && line ~ /[{=]|[a-zA-Z]\(/) line = literals(line) }
    else if (swift) line = literals(line)
    gsub(/`[^`]*`|- (Parameter )?[a-z]+:|[A-Z][A-Z]+/, "X", line)
    return tolower(line)
}
# Words that the rule book of another file defines, or that a test compares, are exempt by this mark at the end of a line.
/check-words: allow/ { next }
FNR == 1 { comment = inside = texts = fenced = generated = 0; swift = FILENAME ~ /\.swift$/; self = FILENAME ~ /check-words\.sh$/ }
self { next }
/BEGIN GENERATED|<!-- generated/ { generated = 1 }
/END GENERATED|<!-- end generated/ { generated = 0 }
# Bytes that continue a character do not count.
swift && length($0) > 120 { text = $0; gsub(/[\200-\277]/, "", text); if (length(text) > 120) complain("longer than 120 columns") }
swift && /^ *\/\/\/ / && !comment {
    if (match($0, /\/\/\/ (The same|So many|So much|What|Who|Whoever|Of|Told|As it is|As what|None|Nobody)( |,|:|\.)/))
        complain("\"" substr($0, RSTART + 4, RLENGTH - 5) "\" begins a doc comment: its first line must be understood alone")
}
{ comment = swift && /^ *\/\/\// }
{
    # The word before "machine" may end the previous line. Keys, paths and the names of modules are not prose.
    words = (endsInState ? "state " : " ") prose() " "
    sub(/^state [ \/#"+]*/, " state ", words)
    endsInState = words ~ /state[ "\\]*$/
    gsub(/(state|virtual|raftd new|kind in) machine|"machine( keyvalue)?"|[" ]machine:|clients, machine, /, "", words)
    if (words ~ /[ "(*“]machines?([^-a-z.\/(=]|\.[^a-z])/) complain("\"machine\": write \"state machine\" or \"host\"")
    if (words ~ /[^a-z_](un)?damag(e[ds]?|ing)[^a-z_]/) complain("\"damage\": write \"corruption\" or \"corrupt\"")
    if (words ~ /[^a-z_]rooms?[^a-z_]/) complain("\"room\": write \"disk space\", \"capacity\" or \"window\"")
    if (words ~ /[^a-z_]greet(s|ed|ings?)?[^a-z_]/) complain("\"greeting\": write \"handshake\"")
    if (words ~ /[ "(*“]journals?[^a-z_]/ && tolower(FILENAME $0) !~ /journal(d|ctl|[a-z]*tests)|(tests|endtoend)\/system/)
        complain("\"journal\": write \"write-ahead log\", \"log\" or \"journald\"")
}
swift { texts += gsub(/"""/, "&") }
!swift || texts % 2 || /^ *\/\// { next }
/(^|[^a-zA-Z.])(func [^(]*|init[?]?(<[^(]*>)?)\(/ && !inside {
    inside = 1; open = unlabelled = 0
    start = match($0, /(func [^(]*|init[?]?(<[^(]*>)?)\(/)
    rest = substr($0, start)
} 
inside {
    if (rest == "") rest = $0
    for (i = 1; i <= length(rest) && inside; i++) {
        character = substr(rest, i, 1)
        if (character == "(") open++
        if (character == ")" && --open == 0) inside = 0
        if (open == 1 && substr(rest, i, 3) ~ /^[ (]_ /) unlabelled++
    }
    if (!inside && unlabelled >= 3) complain(unlabelled " unlabelled parameters: at most two")
    rest = ""
}
END { exit failed }
'
