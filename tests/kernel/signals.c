// Signals: EINTR and restarts, masks, senders, and waiting for one.
#include "observe.h"
#include <setjmp.h>
#include <sys/signalfd.h>
#include <x86intrin.h>

static char byte;
static int ends[2];

// Repeats, so that a signal cannot come before the call that it is to interrupt.
static void ring_every_ms(long ms) {
    setitimer(ITIMER_REAL, &(struct itimerval){{0, ms * 1000}, {0, ms * 1000}}, NULL);
}

static void write_at_third_signal(int number) {
    if (++signals == 3) write(ends[1], "", 1);
}

static void interruptions(void) {
    struct timespec rest;
    pipe(ends);
    catch(SIGALRM, 0);
    ring_every_ms(10);
    SHOW(read(ends[0], &byte, 1));
    SHOW(nanosleep(&(struct timespec){100, 0}, &rest));
    SHOW(50 < rest.tv_sec && rest.tv_sec <= 100);
    SHOW(pause());

    catch(SIGALRM, SA_RESTART);
    SHOW(poll(&(struct pollfd){ends[0], POLLIN, 0}, 1, -1));
    signals = 0;
    sigaction(SIGALRM, &(struct sigaction){.sa_handler = write_at_third_signal, .sa_flags = SA_RESTART}, NULL);
    SHOW(read(ends[0], &byte, 1));
    signal(SIGALRM, SIG_IGN);
    SHOW(poll(NULL, 0, 30));
    ring_every_ms(0);
}

static void masks(void) {
    sigset_t none, current;
    sigemptyset(&none);
    catch(SIGUSR1, 0);
    mask(SIG_BLOCK, SIGUSR1);
    kill(getpid(), SIGUSR1);
    kill(getpid(), SIGUSR1);
    SHOW(poll(NULL, 0, 5));
    SHOW((sigpending(&current), sigismember(&current, SIGUSR1)));
    SHOW(ppoll(NULL, 0, NULL, &none));
    SHOW(signals);
    SHOW(last_signal.si_code == SI_USER && last_signal.si_pid == getpid() && last_signal.si_uid == getuid());
    SHOW((sigprocmask(SIG_BLOCK, NULL, &current), sigismember(&current, SIGUSR1)));
    raise(SIGUSR1);
    SHOW(sigsuspend(&none));
    SHOW(last_signal.si_code == SI_TKILL);
    raise(SIGUSR1);
    mask(SIG_UNBLOCK, SIGUSR1);
    SHOW(signals);
    SHOW(syscall(SYS_rt_sigqueueinfo, getpid(), SIGUSR1, -1L));
}

static void waiting(void) {
    siginfo_t info;
    struct signalfd_siginfo record;
    sigset_t set = set_of(SIGRTMIN + 1);
    sigaddset(&set, SIGCHLD);
    sigprocmask(SIG_BLOCK, &set, NULL);
    SHOW(sigtimedwait(&set, &info, &(struct timespec){0, 5000000}));
    sigqueue(getpid(), SIGRTMIN + 1, (union sigval){7});
    sigqueue(getpid(), SIGRTMIN + 1, (union sigval){8});
    SHOW(sigwaitinfo(&set, &info) - SIGRTMIN);
    SHOW(info.si_code == SI_QUEUE ? info.si_value.sival_int : 0);

    int file = signalfd(-1, &set, 0);
    SHOW(events(file, 0));
    SHOW((read(file, &record, sizeof record), record.ssi_int));
    SHOW(events(file, 0));
    pid_t child = fork();
    if (child == 0) _exit(3);
    SHOW(events(file, POLLIN));
    read(file, &record, sizeof record);
    SHOW(record.ssi_signo == SIGCHLD && record.ssi_pid == child ? record.ssi_status : 0);
    status_of(child);
}

static void *sleep_for_ever(void *unused) {
    while (pause()) {}
    return NULL;
}

static void cancellation(void) {
    void *result;
    pthread_t thread = start(sleep_for_ever, 0);
    usleep(2000);
    pthread_cancel(thread);
    pthread_join(thread, &result);
    SHOW(result == PTHREAD_CANCELED);
}

static sigjmp_buf recovery;

static void recover(int number) {
    __rdtsc();
    siglongjmp(recovery, 1);
}

// The tracer traps some instructions and calls with signals, which must leave no trace.
static void faults(void) {
    sigset_t all, old, current;
    signal(SIGSEGV, recover);
    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, &old);
    __rdtsc();
    kill(getpid(), 0);
    sigprocmask(SIG_SETMASK, &old, &current);
    SHOW(sigismember(&current, SIGSEGV) + sigismember(&current, SIGSYS));
    for (volatile int round = 0; round < 2; round++) {
        if (!sigsetjmp(recovery, 1)) *(volatile int *)8 = 0;
        SHOW(round);
    }
}

int main(void) {
    RUN(interruptions);
    RUN(masks);
    RUN(waiting);
    RUN(cancellation);
    RUN(faults);
}
