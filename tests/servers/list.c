// A replicated list for `Appends`, and its driver. The first server is the primary, and the others poll it.
//
// Every combination of these settings is correct:
//   style     loop, workers (a child for each request), supervised (its parent replaces it every second),
//             shared_port (two processes with SO_REUSEPORT), or sendfile
//   lag_ms    how long a replica holds a copy back
//   poll_ms   the pause between two of its polls
//   padding   the number of spaces in each request
// The setting `bug` plants the mistakes that are marked BUG.
#define _GNU_SOURCE
#include <fcntl.h>
#include <netdb.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { RECORD = 16, LIMIT = 1 << 20 };
enum outcome { UNSENT, UNANSWERED, ANSWERED };
static char request[LIMIT], reply[LIMIT], items[LIMIT];

static const char *variable(const char *name) {
    char full_name[60];
    sprintf(full_name, "SPLITBRAIN_%s", name);
    return getenv(full_name) ?: "";
}

static int has_style(const char *name) { return strcmp(variable("SETTING_STYLE"), name) == 0; }
static int has_bug(const char *name) { return strcmp(variable("SETTING_BUG"), name) == 0; }

static void fail(const char *message) {
    perror(message);
    exit(1);
}

static int impatient(int socket) {
    struct timeval timeout = {0, 450000};
    setsockopt(socket, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
    setsockopt(socket, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    return socket;
}

// Returns whether a line has arrived, which it stores without its end.
static int receive(int socket, char *line, int reads_once) {
    for (long length = 0, count; (count = read(socket, line + length, LIMIT - length - 1)) > 0;) {
        length += count;
        if (line[length - 1] != '\n' && !reads_once) continue;
        line[length - 1] = '\0';
        return 1;
    }
    return 0;
}

static enum outcome ask(const char *server, const char *verb, const char *item) {
    struct addrinfo *address, hints = {.ai_family = AF_INET, .ai_flags = AI_NUMERICSERV};
    if (getaddrinfo(server, "7000", &hints, &address) != 0) fail(server);
    int link = impatient(socket(AF_INET, SOCK_STREAM, 0));
    enum outcome outcome = UNSENT;
    if (connect(link, address->ai_addr, address->ai_addrlen) == 0) {
        int length = sprintf(request, "%s %*s%s\n", verb, atoi(variable("SETTING_PADDING")), "", item);
        outcome = write(link, request, length) == length && receive(link, reply, 0) ? ANSWERED : UNANSWERED;
    }
    close(link), freeaddrinfo(address);
    return outcome;
}

static void drive(void) {
    char line[200], server[60], verb[60], item[60];
    while (fgets(line, sizeof line, stdin)) {
        item[0] = '\0', sscanf(line, "%59s %59s %59s", server, verb, item);
        int asks_primary = strcmp(verb, "add") == 0 || has_bug("unused_replica"); // BUG
        enum outcome outcome = ask(asks_primary ? "db1" : server, verb, item);
        puts(outcome == ANSWERED ? reply : outcome == UNANSWERED ? "err no answer" : "fail no connection");
    }
}

// A power failure may leave zeros at the end of the log. They become spaces.
static long load_items(int log) {
    long length = pread(log, items, LIMIT - 1, 0);
    for (long index = 0; index < length; index++) items[index] = items[index] ?: ' ';
    items[length] = '\0';
    return length;
}

static void answer(int link) {
    char verb[60] = "", item[RECORD] = "";
    if (!receive(impatient(link), request, has_bug("one_read"))) return; // BUG
    sscanf(request, "%59s %15s", verb, item);
    int log = open("log", O_RDWR | O_APPEND);
    flock(log, LOCK_EX);
    if (strcmp(verb, "add") == 0) dprintf(log, "%-*s", RECORD, item);
    // Also before a read, since a killed process may have left an item in the cache.
    if (fsync(log) < 0) fail("cannot sync");

    if (strcmp(verb, "list") != 0) {
        dprintf(link, "ok\n");
        if (has_bug("own_cache")) strcat(strcat(items, " "), item); // BUG: another process does not see it.
    } else if (has_style("sendfile")) {
        long length = lseek(log, 0, SEEK_END);
        if (write(link, "ok ", 3) == 3 && sendfile(link, log, &(off_t){0}, length) == length) write(link, "\n", 1);
    } else {
        if (!has_bug("own_cache")) load_items(log);
        dprintf(link, "ok %s\n", items);
    }
    close(log);
}

static void serve(void) {
    int listener = socket(AF_INET, SOCK_STREAM, 0), is_on = 1;
    if (!has_bug("no_reuse")) setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &is_on, sizeof is_on); // BUG
    if (has_style("shared_port")) setsockopt(listener, SOL_SOCKET, SO_REUSEPORT, &is_on, sizeof is_on);
    if (bind(listener, (void *)&(struct sockaddr_in){AF_INET, htons(7000)}, sizeof(struct sockaddr_in)) < 0) {
        fail("cannot bind");
    }
    listen(listener, 64);
    signal(SIGCHLD, SIG_IGN);
    for (int link; (link = accept(listener, NULL, NULL)) >= 0; close(link)) {
        if (!has_style("workers")) {
            answer(link);
        } else if (fork() == 0) {
            answer(link);
            if (has_bug("worker_aborts") && strncmp(request, "add", 3) == 0) abort(); // BUG
            _exit(0);
        }
    }
    fail("cannot accept");
}

static void supervise(void) {
    for (pid_t child; (child = fork()) != 0;) {
        sleep(1);
        kill(child, SIGKILL);
        waitpid(child, NULL, 0);
    }
}

static void pause_for(const char *setting) {
    long ms = atol(variable(setting));
    if (has_bug("time_of_day")) clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, &(struct timespec){time(NULL) + 1}, NULL); // BUG
    else nanosleep(&(struct timespec){ms / 1000, ms % 1000 * 1000000}, NULL);
}

static void follow(void) {
    for (;; pause_for("SETTING_POLL_MS")) {
        if (ask("db1", "list", "") != ANSWERED) continue;
        pause_for("SETTING_LAG_MS");
        int copy = creat("copy", 0600);
        dprintf(copy, "%s", reply + strlen("ok"));
        close(copy), rename("copy", "log");
    }
}

int main(void) {
    signal(SIGPIPE, SIG_IGN), setvbuf(stdout, NULL, _IOLBF, 0);
    if (strcmp(variable("ROLE"), "driver") == 0) return drive(), 0;

    int is_replica = strcmp(variable("NUMBER"), "1") != 0;
    chdir(variable("DATA"));
    int log = open("log", O_CREAT | O_RDWR | (is_replica ? O_TRUNC : 0), 0600);
    pwrite(log, items, load_items(log), 0);
    fsync(log), fsync(open(".", O_RDONLY));
    if (is_replica && !has_bug("unused_replica") && fork() == 0) follow(); // BUG
    if (has_style("supervised")) supervise();
    if (has_style("shared_port")) fork();
    serve();
}
