// changes plant|change FIRST COUNT: for each of these seeds, creates a small tree of files in the current folder,
// or makes drawn calls that change that tree, and prints their results and what the tree then has.
//
// No link and no path leads out of its tree.
#include "observe.h"
#include <dirent.h>
#include <sys/un.h>
#include <sys/xattr.h>

enum { CALLS = 40 };
static const char *const NAMES[] = {"f0", "f1", "d0", "d1", "l0", "l1", "n0", "n1"};
static const char *const DIRECTORIES[] = {"", "", "", "./", "d0/", "d1/", "d0/d1/", "l1/", "n0/", "d0/../", "f0/"};

static void put(const char *path, const char *text) {
    int file = open(path, O_CREAT | O_WRONLY, 0644);
    write(file, text, strlen(text));
    close(file);
}

static void plant(void) {
    mkdir("d0", 0755), mkdir("d1", 0755), mkdir("d0/d1", 0755);
    put("f0", "zero"), put("f1", "one"), put("d0/f0", "inner"), put("d0/d1/f1", "deep"), put("twin", "twin");
    symlink("f0", "l0"), symlink("d0", "l1"), symlink("n0", "d0/l0");
    link("twin", "other twin");
}

static char *draw_path(char *path) {
    const char *directory = DRAW(DIRECTORIES), *name = DRAW(NAMES);
    sprintf(path, "%s%s", directory, name);
    return path;
}

static int append(int file) {
    if (file < 0) return file;
    int written = write(file, "+", 1), error = errno;
    return close(file), errno = error, written;
}

// Opens a path for reading, and then changes it through that descriptor.
static int change_through_descriptor(const char *path, int way) {
    char link[40];
    int file = open(path, O_RDONLY), result;
    if (file < 0) return file;
    sprintf(link, way == 2 ? "/dev/fd/%d/n1" : "/proc/self/fd/%d", file);
    if (way == 0) result = fchmod(file, 0751);
    else if (way == 3) result = append(openat(file, "f0", O_WRONLY | O_APPEND | O_CREAT, 0600));
    else if (way == 4) result = linkat(AT_FDCWD, link, AT_FDCWD, "d1/n1", AT_SYMLINK_FOLLOW);
    else result = append(open(link, O_WRONLY | O_APPEND | O_CREAT, 0600));
    int error = errno;
    return close(file), errno = error, result;
}

// The kernel refuses to rename a directory of the machine.
static int rename_unless_planted(const char *from, const char *to) {
    struct stat status;
    int is_planted = lstat(from, &status) == 0 && S_ISDIR(status.st_mode) && from[strlen(from) - 2] == 'd';
    return is_planted ? 0 : rename(from, to);
}

static void make_call(void) {
    char one[40], other[40], text[120];
    int call = below(20), result;
    draw_path(one), draw_path(other);
    switch (call) {
    case 0: result = append(open(one, O_WRONLY | O_APPEND)); break;
    case 1: result = append(open(one, O_RDWR | O_CREAT, 0640)); break;
    case 2: result = append(open(one, O_WRONLY | O_CREAT | O_EXCL, 0640)); break;
    case 3: result = append(open(one, O_WRONLY | O_TRUNC | O_NOFOLLOW)); break;
    case 4: result = truncate(one, 2); break;
    case 5: result = mkdir(one, 0750); break;
    case 6: result = rmdir(one); break;
    case 7: case 8: result = unlink(one); break;
    case 9: case 10: result = rename_unless_planted(one, other); break;
    case 11: result = link(one, other); break;
    case 12: result = symlink(DRAW(NAMES), one); break;
    case 13: result = chmod(one, 0700); break;
    case 14: result = utimes(one, (struct timeval[]){{5, 0}, {7, 0}}); break;
    default: result = change_through_descriptor(one, call - 15);
    }
    sprintf(text, "call %d on %s and %s", call, one, other);
    show(text, result);
}

static void list(const char *directory) {
    struct dirent **entries;
    int count = scandir(directory, &entries, NULL, alphasort);
    for (int index = 0; index < count; index++) {
        char path[400], content[64] = "";
        struct stat status;
        if (entries[index]->d_name[0] == '.' || strstr(entries[index]->d_name, "twin")) continue;
        sprintf(path, "%s/%s", directory, entries[index]->d_name);
        lstat(path, &status);
        int file = S_ISREG(status.st_mode) ? open(path, O_RDONLY) : -1;
        file < 0 ? readlink(path, content, sizeof content - 1) : read(file, content, sizeof content - 1);
        close(file);
        dprintf(STDOUT_FILENO, "%s %o %s\n", path, status.st_mode, content);
        if (S_ISDIR(status.st_mode)) list(path);
    }
}

// These leave nothing that `list` shows, because their results differ from those on Linux.
static void change_unseen(void) {
    struct sockaddr_un address = {AF_UNIX, ".socket"};
    int file = open("twin", O_RDONLY), listener = socket(AF_UNIX, SOCK_STREAM, 0);
    append(open("other twin", O_WRONLY | O_APPEND));
    fsetxattr(file, "user.note", "x", 1, 0), setxattr("twin", "user.note", "x", 1, 0);
    linkat(file, "", AT_FDCWD, ".linked", AT_EMPTY_PATH), append(open(".linked", O_WRONLY));
    bind(listener, (void *)&address, sizeof address), mkfifo(".pipe", 0600);
    close(file), close(listener);
}

int main(int argc, char **argv) {
    umask(022);
    for (long seed = atol(argv[2]); seed < atol(argv[2]) + atol(argv[3]); seed++) {
        char tree[24];
        sprintf(tree, "%ld", seed);
        mkdir(tree, 0755);
        if (chdir(tree) < 0) return 1;
        if (strcmp(argv[1], "plant") == 0) {
            plant();
        } else {
            begin_sequence(seed);
            for (int call = 0; call < CALLS; call++) make_call();
            list(".");
            change_unseen();
        }
        if (chdir("..") < 0) return 1;
    }
}
