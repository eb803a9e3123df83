/*
 * Replaces the system's randomness and clocks in this process.
 *
 * Libraries draw random numbers for election timeouts, the polling order of select!, hash table keys and TLS nonces.
 * All of them come from getrandom, through the C library's function or the raw system call, so the seed is applied here.
 * The executable's symbols take precedence over the C library's. Without LEVADA_SIM_SEED, all calls are passed through.
 *
 * Each thread has its own generator with the same seed, so its numbers do not depend on how other threads are scheduled.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/types.h>
#include <time.h>
#include <unistd.h>

/* 2026-01-01T00:00:00Z. It appears only in unused headers, because the nodes have simulated clocks. */
static const time_t WALL_SECONDS = 1767225600;

static int seeded(uint64_t *seed)
{
	const char *text = getenv("LEVADA_SIM_SEED");
	if (text == NULL)
		return 0;
	*seed = strtoull(text, NULL, 10);
	return 1;
}

static uint64_t next(uint64_t *state)
{
	/* splitmix64 */
	uint64_t z = (*state += UINT64_C(0x9E3779B97F4A7C15));
	z = (z ^ (z >> 30)) * UINT64_C(0xBF58476D1CE4E5B9);
	z = (z ^ (z >> 27)) * UINT64_C(0x94D049BB133111EB);
	return z ^ (z >> 31);
}

ssize_t getrandom(void *buffer, size_t length, unsigned int flags)
{
	static __thread uint64_t state;
	static __thread int begun;
	uint64_t seed;
	unsigned char *to = buffer;
	size_t left = length;

	if (!seeded(&seed))
		return syscall(SYS_getrandom, buffer, length, flags);
	if (!begun) {
		state = seed;
		begun = 1;
	}
	while (left > 0) {
		uint64_t word = next(&state);
		size_t part = left < sizeof word ? left : sizeof word;
		memcpy(to, &word, part);
		to += part;
		left -= part;
	}
	return (ssize_t)length;
}

/* The C library's functions. Its clock_gettime avoids a system call, and the clock is read often. */
static int (*own)(clockid_t, struct timespec *);
static long (*own_syscall)(long, ...);

__attribute__((constructor)) static void find_own(void)
{
	*(void **)&own = dlsym(RTLD_NEXT, "clock_gettime");
	*(void **)&own_syscall = dlsym(RTLD_NEXT, "syscall");
}

long syscall(long number, ...)
{
	long argument[6];
	uint64_t seed;
	va_list list;
	int n;

	va_start(list, number);
	for (n = 0; n < 6; n++)
		argument[n] = va_arg(list, long);
	va_end(list);
	if (number == SYS_getrandom && seeded(&seed))
		return getrandom((void *)argument[0], (size_t)argument[1], (unsigned int)argument[2]);
	if (own_syscall == NULL)
		find_own();
	return own_syscall(number, argument[0], argument[1], argument[2], argument[3], argument[4], argument[5]);
}

static int read_clock(clockid_t clock, struct timespec *now)
{
	if (own == NULL)
		return (int)syscall(SYS_clock_gettime, clock, now);
	return own(clock, now);
}

/*
 * Stops the monotonic clock of the simulation's thread, which is the first thread after the main thread to read it.
 * Otherwise, timeouts that bypass tokio's clock, such as h2's expiry of reset streams, would depend on the machine's speed.
 * Other threads keep the real clock, because the kernel compares their deadlines with it.
 */
static int read_monotonic_clock(struct timespec *now)
{
	static atomic_flag claimed = ATOMIC_FLAG_INIT;
	static __thread enum { UNKNOWN, RUNNING, STOPPED } state;
	static __thread struct timespec stopped_at;
	uint64_t seed;

	if (state == UNKNOWN) {
		int simulates = seeded(&seed) && syscall(SYS_gettid) != getpid() && !atomic_flag_test_and_set(&claimed);
		state = simulates && read_clock(CLOCK_MONOTONIC, &stopped_at) == 0 ? STOPPED : RUNNING;
	}
	if (state == RUNNING)
		return read_clock(CLOCK_MONOTONIC, now);
	*now = stopped_at;
	return 0;
}

int clock_gettime(clockid_t clock, struct timespec *now)
{
	uint64_t seed;

	if (clock == CLOCK_REALTIME && seeded(&seed)) {
		now->tv_sec = WALL_SECONDS;
		now->tv_nsec = 0;
		return 0;
	}
	return clock == CLOCK_MONOTONIC ? read_monotonic_clock(now) : read_clock(clock, now);
}
