// confined COMMAND…: runs a command as an ordinary user, and without the calls of interest that Docker's
// default seccomp profile refuses.
#define _GNU_SOURCE
#include <errno.h>
#include <grp.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { NOBODY = 65534 };
static const int REFUSED[] = {
    SYS_unshare, SYS_setns, SYS_mount, SYS_chroot, SYS_pidfd_getfd, SYS_kcmp, SYS_personality, SYS_clone3,
    SYS_perf_event_open, SYS_io_uring_setup, SYS_userfaultfd, SYS_get_mempolicy, SYS_set_mempolicy, SYS_mbind,
};
static struct sock_filter filter[64];
static unsigned short length;

static void refuse(int call) {
    int error = call == SYS_clone3 ? ENOSYS : EPERM;
    filter[length++] = (struct sock_filter)BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, call, 0, 1);
    filter[length++] = (struct sock_filter)BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | error);
}

// With the variable ALSO_REFUSED, the call with that number is refused too, and the user stays.
int main(int argc, char **argv) {
    const char *also = getenv("ALSO_REFUSED");
    filter[length++] = (struct sock_filter)BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr));
    for (size_t index = 0; index < sizeof REFUSED / sizeof *REFUSED; index++) refuse(REFUSED[index]);
    if (also) refuse(atoi(also));
    filter[length++] = (struct sock_filter)BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW);

    int has_failed = !also && getuid() == 0 && (setgroups(0, NULL) || setgid(NOBODY) || setuid(NOBODY));
    has_failed = has_failed || prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) ||
                 prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &(struct sock_fprog){length, filter});
    if (!has_failed) execvp(argv[1], argv + 1);
    perror("confined");
    return 1;
}
