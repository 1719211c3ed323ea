// A preloaded library that blocks or delays writes to some files. See faulty_disk.rs.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/uio.h>
#include <unistd.h>

// Any other value of the control word is a delay in milliseconds.
enum { HUNG = -1, HUNG_EXCEPT_METADATA = -2, HUNG_METADATA = -3 };
constexpr int POLL_MS = 10;

static struct {
    volatile int32_t fault;
    volatile int32_t has_waited;
    char prefix[];
} *control;

[[gnu::constructor]] static void map_control() {
    const char *path = getenv("DMQ_DISK_CONTROL");
    if (!path) abort();
    int fd = open(path, O_RDWR);
    void *mapped = mmap(nullptr, sizeof *control + PATH_MAX, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (mapped == MAP_FAILED) abort();
    close(fd);
    control = mapped;
}

static void wait_for_disk(int fd) {
    if (!control || !control->fault) return;
    char link[32], path[PATH_MAX] = {};
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (readlink(link, path, sizeof path - 1) < 0) return;
    if (strncmp(path, control->prefix, strlen(control->prefix)) != 0) return;
    bool is_metadata = strstr(path, "/__cluster_metadata-") != nullptr;
    for (int64_t waited = 0;; waited += POLL_MS) {
        int32_t fault = control->fault;
        bool is_hung = fault == HUNG || fault == (is_metadata ? HUNG_METADATA : HUNG_EXCEPT_METADATA);
        if (!is_hung && waited >= fault) return;
        control->has_waited = 1;
        usleep(POLL_MS * 1000);
    }
}

#define INTERCEPT(type, name, parameters, arguments) \
    type name parameters {                           \
        static type(*real) parameters;               \
        if (!real) real = dlsym(RTLD_NEXT, #name);   \
        wait_for_disk(fd);                           \
        return real arguments;                       \
    }

INTERCEPT(ssize_t, write, (int fd, const void *from, size_t n), (fd, from, n))
INTERCEPT(ssize_t, writev, (int fd, const struct iovec *from, int n), (fd, from, n))
INTERCEPT(ssize_t, pwrite, (int fd, const void *from, size_t n, off_t at), (fd, from, n, at))
INTERCEPT(ssize_t, pwrite64, (int fd, const void *from, size_t n, off64_t at), (fd, from, n, at))
INTERCEPT(int, fsync, (int fd), (fd))
INTERCEPT(int, fdatasync, (int fd), (fd))
