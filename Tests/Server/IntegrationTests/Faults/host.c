// A library that the tests of unusual hosts preload into a program. It works without privileges, and also for root.
//
// The file $RAFT_HOST/threads has the limit of threads, and $RAFT_HOST/refusals the number of further threads that are
// refused anyway. $RAFT_ANSWER names an extreme answer that the system gives.
#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#define REAL(name) ((typeof(&name))dlsym(RTLD_NEXT, #name))

static int answers(const char *name) {
    const char *answer = getenv("RAFT_ANSWER");
    return answer && strcmp(answer, name) == 0;
}

// Returns the number in a file of $RAFT_HOST, or `otherwise`.
static int number(const char *name, int otherwise) {
    char path[4096];
    snprintf(path, sizeof path, "%s/%s", getenv("RAFT_HOST"), name);
    FILE *file = fopen(path, "re");
    if (!file) return otherwise;
    int value;
    if (fscanf(file, "%d", &value) != 1) value = otherwise;
    fclose(file);
    return value;
}

static int count_threads(void) {
    DIR *tasks = opendir("/proc/self/task");
    if (!tasks) return 0;
    int count = 0;
    for (struct dirent *task; (task = readdir(tasks));) count += task->d_name[0] != '.';
    closedir(tasks);
    return count;
}

int pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*body)(void *), void *argument) {
    static atomic_int refused;
    if (count_threads() >= number("threads", INT32_MAX)) return EAGAIN;
    if (refused < number("refusals", 0)) {
        refused++;
        return EAGAIN;
    }
    return REAL(pthread_create)(thread, attributes, body, argument);
}

static int change_disk(int result, struct statvfs *disk) {
    if (answers("endless-disk")) disk->f_blocks = disk->f_bfree = disk->f_bavail = UINT64_MAX;
    if (answers("disk-without-size")) disk->f_blocks = disk->f_bfree = disk->f_bavail = disk->f_frsize = 0;
    return result;
}

int statvfs(const char *path, struct statvfs *disk) { return change_disk(REAL(statvfs)(path, disk), disk); }
int fstatvfs(int fd, struct statvfs *disk) { return change_disk(REAL(fstatvfs)(fd, disk), disk); }

static int change_file(int result, struct stat *file) {
    if (answers("endless-blocks")) file->st_blocks = INT64_MAX;
    return result;
}

int stat(const char *path, struct stat *file) { return change_file(REAL(stat)(path, file), file); }
int lstat(const char *path, struct stat *file) { return change_file(REAL(lstat)(path, file), file); }
int fstat(int fd, struct stat *file) { return change_file(REAL(fstat)(fd, file), file); }

int clock_gettime(clockid_t clock, struct timespec *time) {
    static atomic_uint calls;
    int result = REAL(clock_gettime)(clock, time);
    if (clock != CLOCK_REALTIME) return result;
    if (answers("year-1969")) time->tv_sec = -1000;
    if (answers("year-3000")) time->tv_sec = 32503680000;
    if (answers("jumping-clock")) time->tv_sec += calls++ % 3 * 100000000L;
    return result;
}

// Fails for a directory once it has the file export.db, so that only a sync after the rename of that file notices.
int fsync(int fd) {
    if (!answers("failing-sync-after-export") || faccessat(fd, "export.db", F_OK, 0) != 0) return REAL(fsync)(fd);
    errno = EIO;
    return -1;
}

int getentropy(void *bytes, size_t count) {
    if (!answers("no-getentropy")) return REAL(getentropy)(bytes, count);
    errno = ENOSYS;
    return -1;
}
