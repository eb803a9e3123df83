/* A variant of shim.c that advances the monotonic clock instead of the wall clock, so that a test can skip a node's long
 * timers. The offset must never decrease. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static volatile int64_t *offset_ns;

__attribute__((constructor)) static void map_control_file(void) {
    int fd = open(getenv("CHAOS_CONTROL"), O_RDONLY | O_CLOEXEC);
    offset_ns = mmap(0, sizeof *offset_ns, PROT_READ, MAP_SHARED, fd, 0);
    if (offset_ns == MAP_FAILED) abort();
    close(fd);
}

static time_t offset_s(void) { return offset_ns ? *offset_ns / 1000000000 : 0; }

int clock_gettime(clockid_t clock, struct timespec *at) {
    static int (*real)(clockid_t, struct timespec *);
    if (!real) real = dlsym(RTLD_NEXT, "clock_gettime");
    int result = real(clock, at);
    if (result == 0 && clock == CLOCK_MONOTONIC) at->tv_sec += offset_s();
    return result;
}

/* Rust's timed waits pass absolute deadlines, which must be converted back to the kernel's clock. */
long syscall(long number, ...) {
    static long (*real)(long, ...);
    if (!real) real = dlsym(RTLD_NEXT, "syscall");
    long args[6];
    va_list list;
    va_start(list, number);
    for (int i = 0; i < 6; i++) args[i] = va_arg(list, long);
    va_end(list);

    struct timespec deadline;
    if (number == SYS_futex && (int)args[1] == FUTEX_WAIT_BITSET_PRIVATE && args[3]) {
        deadline = *(struct timespec *)args[3];
        deadline.tv_sec -= offset_s();
        args[3] = (long)&deadline;
    }
    return real(number, args[0], args[1], args[2], args[3], args[4], args[5]);
}
