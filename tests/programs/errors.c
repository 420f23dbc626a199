// Replaces the file `data` in a way that needs every kind of call, and then prints a line:
// `errors SIZE CALL`. It ignores the result of that one call, and exits if another one fails.
#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static const char *ignored;

static bool is(const char *call) { return strcmp(call, ignored) == 0; }

static long checked(const char *call, long result) {
    if (result < 0 && !is(call)) exit(1);
    return result;
}

// With `patient` it waits for room, which is right.
static void fill(int file, long size) {
    char *bytes = memset(malloc(size), 'x', size);
    while (size > 0) {
        long count = write(file, bytes, size);
        if (count < 0 && errno == ENOSPC && is("patient")) continue;
        if (checked("write", count) < 0 || is("count")) return;
        size -= count;
    }
}

static void sync_path(const char *path) { checked("sync", fsync(open(path, O_RDONLY))); }

int main(int count, char **arguments) {
    ignored = arguments[2];
    checked("mkdir", mkdir("folder", 0700));
    close(checked("create", creat("marker", 0600)));
    int file = checked("", creat("new", 0600));
    fill(file, atol(arguments[1]) + 1);
    checked("resize", ftruncate(file, atol(arguments[1])));
    checked("close", close(file));
    sync_path("new");
    checked("link", link("new", "twin"));
    checked("rename", rename("new", "data"));
    checked("remove", unlink("old"));
    sync_path(".");
    puts("done");
}
