import Testing

@testable import RaftService

@Suite("Times as programs print them")
struct DateTextTests {
    @Test(
        "Each spelling of a time has its one meaning",
        arguments: [
            "2027-01-05T14:02Z", "2027-01-05t14:02:00z", "2027-01-05 14:02:00+00:00", "2027-01-05T14:02:00+0000",
            "2027-01-05 15:02:00+01", "2027-01-05 08:32 -05:30", "2027-01-05 14:02:00 UTC\r\n",
            "2027-01-05 15:02:00.000 +0100 CET", "2027-01-05T14:02:00,000000000+00:00",
        ])
    func spelling(text: String) { #expect(DateText(text)?.since1970 == .seconds(1_799_157_720)) }

    @Test(
        "A time without a certain zone, or that does not exist, is rejected",
        arguments: [
            "2027-01-05", "2027-01-05 14:02:07", "2027-01-05 14:02:07 CST", "2027-02-30T14:02Z", "2027-01-05T24:02Z",
            "2027-01-05T14:02.5Z", "2027-01-05T14:02:07.Z", "2027-01-05T14:02+24:00", "2027-01-05T14:02+010",
            "2027-01-05 02:02+01 PM", "01/05/2027 14:02Z",
        ])
    func wrong(text: String) { #expect(DateText(text) == nil) }
}
