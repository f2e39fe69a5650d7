import RaftCore
import Testing

@Suite("The syntax of HTTP requests")
struct HTTPSyntaxTests {
    @Test(
        "A bearer token is read in any case and spacing, and only after its own scheme",
        arguments: [
            ("Bearer abc", "abc"), ("bearer aBc=", "aBc="), ("BEARER   abc", "abc"), (" Bearer\tabc \t", "abc"),
            ("Bearer a b", "a b"), ("Bearer \u{301}é", "\u{301}é"), ("Bearer", ""), ("Bearer  ", ""), ("", nil),
            ("abc", nil), ("Bearerabc", nil), ("Bear abc", nil), ("Basic abc", nil),
        ] as [(String, String?)])
    func bearerToken(authorization: String, token: String?) {
        #expect(HTTPSyntax.bearerToken(in: authorization) == token)
    }

    @Test(
        "A target loses its scheme and its host, and nothing else",
        arguments: [
            ("/readyz?voter", "/readyz?voter"), ("/a?b=http://c/d", "/a?b=http://c/d"), ("//a/b", "//a/b"),
            ("http://a:1/readyz?voter", "/readyz?voter"), ("HTTPS://[::1]:2/a/b", "/a/b"), ("http://a", "/"),
            ("http://a?b=/readyz", "/?b=/readyz"), ("*", "*"), ("a:80", "a:80"), ("", ""),
        ])
    func pathAndQuery(target: String, expected: String) {
        #expect(HTTPSyntax.pathAndQuery(of: target) == expected)
    }
}
