#ifndef __linux__
#error "The trait Etcd needs Linux: build without it, or in a container."
#endif

#include <crypt.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#define RAFT_BCRYPT_HASH_BYTES 60
/// The length after which bcrypt ignores the rest of a password.
#define RAFT_BCRYPT_PASSWORD_BYTES 72

/// Writes the hash of a password, or returns false. `setting` is a hash whose salt and cost are to be used, or NULL
/// for a new salt, with the form and the cost that etcd has by default.
static inline bool raft_bcrypt(const char *password, const char *setting, unsigned char *hash) {
    char salt[CRYPT_GENSALT_OUTPUT_SIZE];
    if (!setting) setting = crypt_gensalt_rn("$2a$", 10, NULL, 0, salt, sizeof salt);
    void *memory = NULL;
    int size = 0;
    const char *result = setting ? crypt_ra(password, setting, &memory, &size) : NULL;
    bool isValid = result && strlen(result) == RAFT_BCRYPT_HASH_BYTES;
    if (isValid) memcpy(hash, result, RAFT_BCRYPT_HASH_BYTES);
    free(memory);
    return isValid;
}
