// A library that the SQL tests preload into a node, to cut its power. Before each change of a file of the database, it
// appends what the change destroys to the file's undo log, $RAFT_UNDO/NAME. A sync empties that log. After a kill, the
// test plays the logs backwards, and so the database loses what was not synced. Names of files are not rolled back.
//
// A record has three numbers of 8 bytes (the old size of the file, an offset, a count), and then that count of bytes.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define REAL(name) ((typeof(&name))dlsym(RTLD_NEXT, #name))

// Held from the record to the end of its change, so that no sync comes between them.
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

// Finds the undo log of a path. Returns 0 if it has none. SQLite rebuilds its shared memory after a crash.
static int log_of_path(const char *path, char log[4096]) {
    const char *name = strrchr(path, '/');
    if (!name || !strstr(name, ".sqlite") || strstr(name, "-shm") || strstr(name, "(deleted)")) return 0;
    return snprintf(log, 4096, "%s%s", getenv("RAFT_UNDO"), name) > 0;
}

// Takes the lock and returns 1 if the descriptor is a file of the database.
static int enter(int fd, char log[4096]) {
    char link[64], path[4096] = {0};
    struct stat status;
    if (fstat(fd, &status) != 0 || !S_ISREG(status.st_mode)) return 0;
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (readlink(link, path, sizeof path - 1) < 0 || !log_of_path(path, log)) return 0;
    return pthread_mutex_lock(&lock) == 0;
}

static void save(int fd, const char *log, int64_t offset, int64_t count) {
    struct stat status;
    if (fstat(fd, &status) != 0) abort();
    if (count > status.st_size - offset) count = status.st_size > offset ? status.st_size - offset : 0;
    int64_t *record = malloc(24 + count);
    record[0] = status.st_size, record[1] = offset, record[2] = count;
    if (count > 0 && pread(fd, record + 3, count, offset) != count) {
        // The descriptor is for writing only. Those of SQLite never are: closing another one would drop its locks.
        char link[64];
        snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
        int readable = open(link, O_RDONLY | O_CLOEXEC);
        if (pread(readable, record + 3, count, offset) != count) abort();
        close(readable);
    }
    int file = open(log, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (file < 0 || REAL(write)(file, record, 24 + count) != 24 + count) abort();
    close(file);
    free(record);
}

#define CHANGE(fd, offset, count, call)        \
    char log[4096];                            \
    if (!enter(fd, log)) return call;          \
    save(fd, log, offset, count);              \
    long result = call;                        \
    pthread_mutex_unlock(&lock);               \
    return result;

ssize_t pwrite(int fd, const void *p, size_t n, off_t at) { CHANGE(fd, at, n, REAL(pwrite)(fd, p, n, at)) }
ssize_t pwrite64(int fd, const void *p, size_t n, off64_t at) { CHANGE(fd, at, n, REAL(pwrite64)(fd, p, n, at)) }
ssize_t write(int fd, const void *p, size_t n) { CHANGE(fd, lseek(fd, 0, SEEK_CUR), n, REAL(write)(fd, p, n)) }
int ftruncate(int fd, off_t size) { CHANGE(fd, size, INT64_MAX, REAL(ftruncate)(fd, size)) }
int ftruncate64(int fd, off64_t size) { CHANGE(fd, size, INT64_MAX, REAL(ftruncate64)(fd, size)) }

// Returns 1 if the descriptor is a file of the database, whose changes are durable now.
static int forget(int fd) {
    char log[4096];
    if (!enter(fd, log)) return 0;
    REAL(unlink)(log);
    return pthread_mutex_unlock(&lock) == 0;
}

int fsync(int fd) { return forget(fd) ? 0 : REAL(fsync)(fd); }
int fdatasync(int fd) { return forget(fd) ? 0 : REAL(fdatasync)(fd); }

int unlink(const char *path) {
    char log[4096];
    if (log_of_path(path, log)) REAL(unlink)(log);
    return REAL(unlink)(path);
}

int rename(const char *from, const char *to) {
    char source[4096], target[4096];
    if (log_of_path(to, target)) {
        REAL(unlink)(target);
        if (log_of_path(from, source)) REAL(rename)(source, target);
    }
    return REAL(rename)(from, to);
}
