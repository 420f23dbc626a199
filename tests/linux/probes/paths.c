// The file tree: the resolution of paths, changes of directories, and attributes.
#include "probe.h"

#include <dirent.h>
#include <sys/inotify.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>

static int create(const char *name) {
    return MUST(open(name, O_RDWR | O_CREAT, 0600));
}

static struct stat status_of(const char *name) {
    struct stat status;
    MUST(lstat(name, &status));
    return status;
}

// A slash demands a directory, and links are followed only so far. path_resolution(7)
static void probe_path_errors(void) {
    char long_name[300] = "";
    memset(long_name, 'x', 256);
    create("file");
    MUST(symlink("loop", "loop"));
    MUST(symlink("target", "dangling"));
    say_status("empty", open("", O_RDONLY));
    say_status("file/", open("file/", O_RDONLY));
    say_status("file/..", open("file/..", O_RDONLY));
    say_status("new/", open("new/", O_RDWR | O_CREAT, 0600));
    say_status("long", open(long_name, O_RDONLY));
    say_status("loop", open("loop", O_RDONLY));
    say_status("O_NOFOLLOW", open("dangling", O_RDONLY | O_NOFOLLOW));
    say_status("O_EXCL", open("dangling", O_RDWR | O_CREAT | O_EXCL, 0600));
    say_status("O_CREAT", open("dangling", O_RDWR | O_CREAT, 0600));
    say_status("the target", access("target", F_OK));
    say_status("a directory for writing", open(".", O_WRONLY));
}

// The kinds of files that may replace each other. rename(2), rmdir(2), unlink(2)
static void probe_rename_errors(void) {
    MUST(mkdir("full", 0700));
    MUST(mkdir("full/inner", 0700));
    MUST(mkdir("empty", 0700));
    create("file");
    MUST(link("file", "twin"));
    say_status("into itself", rename("full", "full/inner/x"));
    say_status("onto its parent", rename("full/inner", "full"));
    say_status("onto a full one", rename("empty", "full"));
    say_status("onto a file", rename("empty", "file"));
    say_status("onto a directory", rename("file", "empty"));
    say_status("onto its twin", rename("file", "twin"));
    say("links: %d", (int)status_of("file").st_nlink);
    say_status("RENAME_NOREPLACE", renameat2(AT_FDCWD, "empty", AT_FDCWD, "full", RENAME_NOREPLACE));
    say_status("onto an empty one", rename("full", "empty"));
    say_status("rmdir of a full one", rmdir("empty"));
    say_status("rmdir of a file", rmdir("file"));
    say_status("rmdir of a dot", rmdir("empty/inner/."));
    say_status("unlink of a directory", unlink("empty"));
}

// A removed directory stays open, but takes no names. rmdir(2), getcwd(3)
static void probe_removed_directory(void) {
    char path[4096];
    MUST(mkdir("gone", 0700));
    MUST(chdir("gone"));
    MUST(rmdir("../gone"));
    say_status("getcwd", getcwd(path, sizeof path) == NULL ? -1 : 0);
    say_status("create", open("file", O_RDWR | O_CREAT, 0600));
    say("links: %d", (int)status_of(".").st_nlink);
}

// A program may remove the entries while it lists them, and still sees each once. readdir(3)
static void probe_list_and_remove(void) {
    for (int index = 0; index < 1500; index++) {
        char name[32];
        snprintf(name, sizeof name, "%%root \xff %d", index);
        MUST(close(create(name)));
    }
    DIR *directory = opendir(".");
    int removed = 0;
    for (struct dirent *entry; (entry = readdir(directory));) removed += unlink(entry->d_name) == 0;
    say("removed: %d", removed);
}

// The umask, and later changes of mode and times. umask(2), chmod(2), utimensat(2)
static void probe_attributes(void) {
    umask(027);
    MUST(open("file", O_RDWR | O_CREAT, 0666));
    say("mode: %o", status_of("file").st_mode);
    MUST(chmod("file", 0711));
    MUST(utimensat(AT_FDCWD, "file", (struct timespec[]){{5, 6}, {-7, 8}}, 0));
    MUST(utimensat(AT_FDCWD, "file", (struct timespec[]){{9, 0}, {0, UTIME_OMIT}}, 0));
    const struct stat status = status_of("file");
    say("mode: %o, accessed: %ld, modified: %ld", status.st_mode, status.st_atime, status.st_mtime);
}

// A hole can be found, and a truncated byte does not come back, not even in a mapping. lseek(2), mmap(2)
static void probe_holes(void) {
    const int fd = create("file");
    MUST(pwrite(fd, zeros, 4096, 1 << 20));
    say_result("SEEK_HOLE", lseek(fd, 1 << 20, SEEK_HOLE));
    say_result("SEEK_DATA at the end", lseek(fd, 2 << 20, SEEK_DATA));
    char *bytes = (char *)MUST((long)mmap(NULL, 8192, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0));
    MUST(pwrite(fd, "w", 1, 10));
    bytes[5000] = 's';
    MUST(ftruncate(fd, 100));
    MUST(ftruncate(fd, 8192));
    say("written: %d, truncated: %d", bytes[10], bytes[5000]);
}

// Two processes that wait for each other's record locks are a deadlock, which one of them learns. fcntl(2)
static void probe_lock_deadlock(void) {
    const int fd = create("file");
    int has_locked[2];
    MUST(pipe(has_locked));
    struct flock first = {.l_type = F_WRLCK, .l_len = 1}, second = {.l_type = F_WRLCK, .l_start = 1, .l_len = 1};
    MUST(fcntl(fd, F_SETLK, &first));
    const pid_t child = start_child();
    if (child == 0) {
        MUST(fcntl(fd, F_SETLK, &second));
        put(has_locked[1], "x");
        _exit(fcntl(fd, F_SETLKW, &first) < 0 && errno == EDEADLK);
    }
    take(has_locked[0]);
    const int failures = fcntl(fd, F_SETLKW, &second) < 0 && errno == EDEADLK;
    MUST(close(fd));
    const int status = join_child(child);
    say("deadlocks: %d", failures + WEXITSTATUS(status));
}

// A write is cut at the limit of the file size, and the next one fails. setrlimit(2)
static void probe_size_limit(void) {
    const int fd = create("file");
    struct rlimit old;
    signal(SIGXFSZ, SIG_IGN);
    MUST(getrlimit(RLIMIT_FSIZE, &old));
    MUST(setrlimit(RLIMIT_FSIZE, &(struct rlimit){100, old.rlim_max}));
    const long first = write(fd, zeros, 150), second = write(fd, zeros, 1);
    const int error = errno;
    MUST(setrlimit(RLIMIT_FSIZE, &old));
    say_result("first", first);
    errno = error;
    say_result("second", second);
}

// A sealed memfd keeps its size. memfd_create(2)
static void probe_seals(void) {
    const int fd = MUST(memfd_create("sealed", MFD_ALLOW_SEALING));
    put(fd, "abc");
    say_status("F_ADD_SEALS", fcntl(fd, F_ADD_SEALS, F_SEAL_GROW | F_SEAL_SHRINK | F_SEAL_SEAL));
    say_result("F_GET_SEALS", fcntl(fd, F_GET_SEALS));
    say_result("overwrite", pwrite(fd, "x", 1, 0));
    say_status("truncate", ftruncate(fd, 1));
    say_status("another seal", fcntl(fd, F_ADD_SEALS, F_SEAL_WRITE));
}

static void say_events(int events) {
    _Alignas(struct inotify_event) char bytes[4096];
    const long length = MUST(read(events, bytes, sizeof bytes));
    for (const char *at = bytes; at < bytes + length;) {
        const struct inotify_event *event = (const void *)at;
        say("%#x %s", event->mask, event->len > 0 ? event->name : "itself");
        at += sizeof *event + event->len;
    }
}

// The life of a file, as a watch of its directory sees it. inotify(7)
static void probe_inotify_events(void) {
    MUST(mkdir("watched", 0700));
    const int events = MUST(inotify_init());
    MUST(inotify_add_watch(events, "watched", IN_ALL_EVENTS));
    const int fd = create("watched/new");
    put(fd, "a");
    put(fd, "b");
    MUST(fchmod(fd, 0644));
    MUST(close(fd));
    MUST(rename("watched/new", "watched/old"));
    MUST(unlink("watched/old"));
    MUST(rmdir("watched"));
    say_events(events);
}

// The number of names is an attribute, but only a watch of the file itself sees it change. inotify(7)
static void probe_inotify_links(void) {
    MUST(mkdir("watched", 0700));
    MUST(close(create("watched/first")));
    const int events = MUST(inotify_init());
    MUST(inotify_add_watch(events, "watched", IN_ALL_EVENTS));
    MUST(inotify_add_watch(events, "watched/first", IN_ALL_EVENTS));
    MUST(link("watched/first", "watched/second"));
    MUST(unlink("watched/first"));
    MUST(unlink("watched/second"));
    say_events(events);
}

const struct probe path_probes[] = {
    SOLO(path_errors),
    SOLO(rename_errors),
    SOLO(removed_directory),
    SOLO(list_and_remove),
    SOLO(attributes),
    SOLO(holes),
    SOLO(lock_deadlock),
    SOLO(size_limit),
    SOLO(seals),
    SOLO(inotify_events),
    SOLO(inotify_links),
    {0},
};
