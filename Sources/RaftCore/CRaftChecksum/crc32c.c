#include "CRaftChecksum.h"

#include <string.h>

static uint32_t table[8][256];

__attribute__((constructor(101))) static void build_table(void) {
    for (uint32_t n = 0; n < 256; n++) {
        uint32_t crc = n;
        for (int k = 0; k < 8; k++) crc = (crc & 1) ? (crc >> 1) ^ 0x82F63B78u : crc >> 1;
        table[0][n] = crc;
    }
    for (uint32_t n = 0; n < 256; n++)
        for (int k = 1; k < 8; k++) table[k][n] = (table[k - 1][n] >> 8) ^ table[0][table[k - 1][n] & 0xFF];
}

uint32_t raft_crc32c_portable(uint32_t seed, const void *bytes, size_t count) {
    const uint8_t *p = bytes;
    uint32_t crc = ~seed;
    while (count >= 8) {
        uint32_t low = crc ^ ((uint32_t)p[0] | (uint32_t)p[1] << 8 | (uint32_t)p[2] << 16 | (uint32_t)p[3] << 24);
        crc = table[7][low & 0xFF] ^ table[6][(low >> 8) & 0xFF] ^ table[5][(low >> 16) & 0xFF] ^ table[4][low >> 24] ^
              table[3][p[4]] ^ table[2][p[5]] ^ table[1][p[6]] ^ table[0][p[7]];
        p += 8;
        count -= 8;
    }
    while (count--) crc = (crc >> 8) ^ table[0][(crc ^ *p++) & 0xFF];
    return ~crc;
}

#if defined(__x86_64__)

#include <nmmintrin.h>

// The instruction takes three cycles, and another one can start in each. So three blocks are summed side by side.
enum { block = 1024 };

// The effect of `block` zero bytes on each byte of a checksum.
static uint32_t shift_table[4][256];

__attribute__((constructor(102))) static void build_shift_table(void) {
    for (int bit = 0; bit < 32; bit++) {
        uint32_t crc = 1u << bit;
        for (int k = 0; k < block; k++) crc = (crc >> 8) ^ table[0][crc & 0xFF];
        // A checksum is linear, so the effect on a byte is the sum of those on its bits.
        uint32_t *row = shift_table[bit / 8];
        int mask = 1 << bit % 8;
        for (int n = 0; n < mask; n++) row[mask + n] = row[n] ^ crc;
    }
}

static uint32_t shift(uint32_t crc) {
    return shift_table[0][crc & 0xFF] ^ shift_table[1][(crc >> 8) & 0xFF] ^ shift_table[2][(crc >> 16) & 0xFF] ^
           shift_table[3][crc >> 24];
}

__attribute__((target("sse4.2"))) static uint32_t crc32c_sse42(uint32_t seed, const void *bytes, size_t count) {
    const uint8_t *p = bytes;
    uint64_t crc = (uint32_t)~seed;
    for (; count >= 3 * block; p += 3 * block, count -= 3 * block) {
        uint64_t second = 0, third = 0;
        for (int at = 0; at < block; at += 8) {
            uint64_t a, b, c;
            memcpy(&a, p + at, 8);
            memcpy(&b, p + block + at, 8);
            memcpy(&c, p + 2 * block + at, 8);
            crc = _mm_crc32_u64(crc, a);
            second = _mm_crc32_u64(second, b);
            third = _mm_crc32_u64(third, c);
        }
        crc = shift(shift((uint32_t)crc) ^ (uint32_t)second) ^ (uint32_t)third;
    }
    while (count >= 8) {
        uint64_t word;
        memcpy(&word, p, 8);
        crc = _mm_crc32_u64(crc, word);
        p += 8;
        count -= 8;
    }
    while (count--) crc = _mm_crc32_u8((uint32_t)crc, *p++);
    return ~(uint32_t)crc;
}

uint32_t raft_crc32c(uint32_t seed, const void *bytes, size_t count) {
    return __builtin_cpu_supports("sse4.2") ? crc32c_sse42(seed, bytes, count)
                                            : raft_crc32c_portable(seed, bytes, count);
}

#elif defined(__aarch64__) && defined(__linux__) && !defined(__AARCH64EB__)

#include <sys/auxv.h>

// Compilers for Linux assume Armv8.0, where these instructions are optional. So the kernel is asked at run time.
__attribute__((target("crc"))) static uint32_t crc32c_arm(uint32_t seed, const void *bytes, size_t count) {
    const uint8_t *p = bytes;
    uint32_t crc = ~seed;
    while (count >= 8) {
        uint64_t word;
        memcpy(&word, p, 8);
        crc = __builtin_arm_crc32cd(crc, word);
        p += 8;
        count -= 8;
    }
    while (count--) crc = __builtin_arm_crc32cb(crc, *p++);
    return ~crc;
}

uint32_t raft_crc32c(uint32_t seed, const void *bytes, size_t count) {
    return getauxval(AT_HWCAP) & HWCAP_CRC32 ? crc32c_arm(seed, bytes, count)
                                             : raft_crc32c_portable(seed, bytes, count);
}

#else

uint32_t raft_crc32c(uint32_t seed, const void *bytes, size_t count) {
    return raft_crc32c_portable(seed, bytes, count);
}

#endif
