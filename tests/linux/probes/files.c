// Files: content, names, locks and devices.
#include "probe.h"

#include <sys/file.h>
#include <sys/inotify.h>
#include <sys/mman.h>
#include <sys/stat.h>

static int open_file(const char *name, int flags) {
    return MUST(open(name, O_RDWR | O_CREAT | flags, 0600));
}

static char *map(int fd, size_t size) {
    MUST(ftruncate(fd, size));
    return (char *)MUST((long)mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0));
}

static int byte_at(int fd, off_t offset) {
    char byte = '?';
    MUST(pread(fd, &byte, 1, offset));
    return byte;
}

static struct stat metadata(int fd) {
    struct stat file;
    MUST(fstat(fd, &file));
    return file;
}

// A store to a shared mapping changes the file. mmap(2), msync(2)
static void probe_mmap_shared(void) {
    const int fd = open_file("file", 0);
    char *bytes = map(fd, 8192);
    bytes[5000] = 'x';
    say_status("msync", msync(bytes, 8192, MS_SYNC));
    say("byte: %d", byte_at(fd, 5000));
}

// msync takes only the address of a page. msync(2)
static void probe_msync_unaligned(void) {
    say_status("msync", msync(map(open_file("file", 0), 8192) + 100, 8, MS_SYNC));
}

// fsync fails for a descriptor that has nothing to sync. fsync(2), open(2)
static void probe_fsync_errors(void) {
    int ends[2];
    MUST(pipe(ends));
    const int path = MUST(open(".", O_PATH)), closed = open_file("file", 0);
    MUST(close(closed));
    say_status("closed", fsync(closed));
    say_status("O_PATH", fsync(path));
    say_status("pipe", fsync(ends[0]));
}

// With O_APPEND each write goes to the end, even one with an offset. open(2), pwrite(2)
static void probe_append(void) {
    const int first = open_file("file", O_APPEND), second = open_file("file", O_APPEND);
    char content[8] = "";
    put(first, "1");
    put(second, "2");
    MUST(pwrite(first, "3", 1, 0));
    MUST(pread(first, content, sizeof content - 1, 0));
    say("content: %s", content);
}

// With O_DIRECT, a file system on a disk takes only whole blocks. open(2)
static void probe_direct(void) {
    static _Alignas(4096) char block[4096];
    const int fd = open_file("file", O_DIRECT);
    say_result("a block", write(fd, block, sizeof block));
    say_result("a part", write(fd, block, 100));
}

// A file without a name gets one. open(2), linkat(2)
static void probe_tmpfile_link(void) {
    const int fd = MUST(open(".", O_TMPFILE | O_RDWR, 0600));
    char path[32];
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    say_result("write", write(fd, "abc", 3));
    say_status("linkat", linkat(AT_FDCWD, path, AT_FDCWD, "file", AT_SYMLINK_FOLLOW));
}

// Reserving space makes a file longer, and a hole reads as zeros. fallocate(2)
static void probe_fallocate(void) {
    const int fd = open_file("file", 0);
    say_status("reserve", fallocate(fd, 0, 0, 65536));
    MUST(pwrite(fd, "x", 1, 10));
    say_status("punch a hole", fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, 4096));
    say("size: %ld, byte: %d", metadata(fd).st_size, byte_at(fd, 10));
}

// A file of 8 GiB that is nearly all hole needs no space. ftruncate(2)
static void probe_sparse(void) {
    const int fd = open_file("file", 0);
    say_status("ftruncate", ftruncate(fd, 8L << 30));
    say_result("pwrite", pwrite(fd, "x", 1, 0));
    say_status("fsync", fsync(fd));
    MUST(unlink("file"));
}

// A file can have two names. link(2)
static void probe_hard_link(void) {
    open_file("file", 0);
    say_status("link", link("file", "other"));
}

// A name can stand for another, which need not exist. symlink(2)
static void probe_symlink(void) {
    say_status("symlink", symlink("file", "other"));
}

// Two files swap their names in one step. renameat2(2)
static void probe_rename_exchange(void) {
    open_file("file", 0);
    open_file("other", 0);
    say_status("renameat2", renameat2(AT_FDCWD, "file", AT_FDCWD, "other", RENAME_EXCHANGE));
}

// An open file outlives its name. unlink(2)
static void probe_unlinked_open(void) {
    const int fd = open_file("file", 0);
    char content[8];
    MUST(unlink("file"));
    put(fd, "abc");
    say_status("fsync", fsync(fd));
    say_result("pread", pread(fd, content, sizeof content, 0));
}

// A lock keeps another process out until its file is closed. flock(2)
static void probe_flock(void) {
    const int fd = open_file("file", 0);
    int has_tried[2];
    MUST(pipe(has_tried));
    MUST(flock(fd, LOCK_EX));
    const pid_t child = start_child();
    if (child == 0) {
        MUST(close(fd));
        const int own = open_file("file", 0);
        say_status("without waiting", flock(own, LOCK_EX | LOCK_NB));
        const long start_ms = now_ms();
        put(has_tried[1], "x");
        say_status("waiting", flock(own, LOCK_EX));
        say_timing(start_ms, 300);
        _exit(0);
    }
    take(has_tried[0]);
    sleep_ms(300);
    MUST(close(fd));
    join_child(child);
}

// A record lock belongs to a process, survives its writes and syncs, and names it. fcntl(2)
static void probe_fcntl_lock(void) {
    const int fd = open_file("file", 0);
    struct flock lock = {.l_type = F_WRLCK};
    MUST(fcntl(fd, F_SETLK, &lock));
    put(fd, "abc");
    MUST(fsync(fd));
    const pid_t parent = getpid(), child = start_child();
    if (child == 0) {
        say_status("F_SETLK", fcntl(fd, F_SETLK, &lock));
        MUST(fcntl(fd, F_GETLK, &lock));
        say_whether("the parent holds it", lock.l_pid == parent);
        _exit(0);
    }
    join_child(child);
}

// A write stamps the file with the wall clock. inode(7)
static void probe_mtime(void) {
    const time_t before = time(NULL);
    const int fd = open_file("file", 0);
    put(fd, "a");
    const time_t modified = metadata(fd).st_mtime;
    say_whether("modified now", before - 1 <= modified && modified <= time(NULL) + 1);
}

// A new file is an event of its directory. inotify(7)
static void probe_inotify(void) {
    const int fd = MUST(inotify_init());
    MUST(inotify_add_watch(fd, ".", IN_CREATE));
    open_file("file", 0);
    say_result("read", take(fd));
}

// Standard error has a name, to which many servers write their log. proc(5)
static void probe_dev_stderr(void) {
    say_status("open", open("/dev/stderr", O_WRONLY | O_APPEND));
}

// Everybody may write to /dev/zero. zero(4)
static void probe_dev_zero(void) {
    say_status("open", open("/dev/zero", O_RDWR));
}

// Everybody may make a file in /tmp. This one has no name. tmpfile(3)
static void probe_tmpfile(void) {
    say_status("tmpfile", tmpfile() == NULL ? -1 : 0);
}

// A file can live in memory only. memfd_create(2)
static void probe_memfd(void) {
    say_result("write", write(MUST(memfd_create("file", 0)), "abc", 3));
}

const struct probe file_probes[] = {
    SOLO(mmap_shared),
    SOLO(msync_unaligned),
    SOLO(fsync_errors),
    SOLO(append),
    SOLO(direct),
    SOLO(tmpfile_link),
    SOLO(fallocate),
    SOLO(sparse),
    SOLO(hard_link),
    SOLO(symlink),
    SOLO(rename_exchange),
    SOLO(unlinked_open),
    SOLO(flock),
    SOLO(fcntl_lock),
    SOLO(mtime),
    SOLO(inotify),
    SOLO(dev_stderr),
    SOLO(dev_zero),
    SOLO(tmpfile),
    SOLO(memfd),
    {0},
};
