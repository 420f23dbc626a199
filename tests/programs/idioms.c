// A node for `unique-ids` that keeps its counter on disk with one idiom: `idioms NAME`. Without a name it lists the idioms.
//
// Names that begin with "w_" are wrong on Linux, and those with "r_" are right. Idioms that differ in one call share their
// functions, which look for a part of the name. Most calls are not checked for errors, so few idioms are right on a faulty disk.
#define _GNU_SOURCE
#include <dirent.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

enum { SECTOR = 512, PAGE = 4096, RECORD = 16 };

// A count with its checksum, so that a torn or empty record is not taken for one.
typedef struct { long count, checksum; } Record;

static const char *idiom;
static int data, data_again;  // Two descriptions of the file with the counter.
static char *mapping;
static FILE *stream;

static bool is(const char *part) { return strstr(idiom, part) != NULL; }
static bool is_right(void) { return idiom[0] == 'r'; }
static long max(long a, long b) { return a > b ? a : b; }
static int create(const char *path, int flags) { return open(path, O_RDWR | O_CREAT | flags, 0600); }

static void die(const char *reason) {
    fprintf(stderr, "%s\n", reason);
    exit(1);
}

static void sync_directory(const char *path) {
    int directory = open(path, is("o_path") ? O_PATH : O_RDONLY);  // With O_PATH, the sync fails with EBADF.
    if (fsync(directory) != 0 && is("r_exit")) exit(1);
    close(directory);
}

// Records

static Record record_of(long count) { return (Record){count, ~count * 0x9e3779b97f4a7c15}; }
static long count_of(Record record) { return record.checksum == record_of(record.count).checksum ? record.count : 0; }

static void put(int file, long count, long offset) {
    Record record = record_of(count);
    if (pwrite(file, &record, RECORD, offset) != RECORD) exit(1);
}

static long count_at(long offset) {
    Record record;
    return pread(data, &record, RECORD, offset) == RECORD ? count_of(record) : 0;
}

static long highest_count(int file) {
    static Record records[1 << 14];
    long highest = 0;
    for (long left = pread(file, records, sizeof records, 0) / RECORD; left > 0; left--) {
        highest = max(highest, count_of(records[left - 1]));
    }
    return highest;
}

static long highest_count_in(const char *path) {
    int file = open(path, O_RDONLY);
    long highest = file < 0 ? 0 : highest_count(file);
    close(file);
    return highest;
}

// Writes a file that has only this count, and syncs it.
static void write_file(const char *path, int flags, long count) {
    int file = create(path, flags);
    put(file, count, 0);
    fsync(file);
    close(file);
}

// A log: each count is appended

static void open_data(const char *path) {
    data = create(path, is("r_append_dsync") ? O_DSYNC : 0);
    if (!is("no_dir_sync")) sync_directory(".");
    if (is("fallocate")) fallocate(data, 0, 0, 8 * PAGE);
    data_again = open(path, is("dsync_other") ? O_RDWR | O_DSYNC : O_RDONLY);
}

static long load_log(void) {
    open_data("data");
    return highest_count(data);
}

static void append(long count) {
    Record record = record_of(count);
    if (is("writev")) {
        struct iovec halves[] = {{&record.count, RECORD / 2}, {&record.checksum, RECORD / 2}};
        lseek(data, RECORD * count, SEEK_SET);
        writev(data, halves, 2);
    } else if (is("child_writes")) {
        pid_t child = fork();
        if (child == 0) {
            put(data, count, RECORD * count);
            _exit(0);
        }
        waitpid(child, NULL, 0);
    } else if (is("as_stdin")) {
        int input = dup(0);
        close(0);
        int zero = fcntl(data, F_DUPFD, 0);
        lseek(zero, RECORD * count, SEEK_SET);
        write(zero, &record, RECORD);
        dup2(input, 0);
        close(input);
    } else {
        put(data, count, RECORD * count);
    }
}

static void *sync_data(void *unused) {
    fsync(data);
    return unused;
}

static void store_in_log(long count) {
    append(count);
    if (is("file_range")) {  // It neither flushes the device's cache nor commits the file's length.
        sync_file_range(data, 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER);
    } else if (is("closed_fd")) {
        int closed = dup(data);
        close(closed);
        fsync(closed);
    } else if (is("fdatasync") || is("fallocate")) {
        fdatasync(data);
    } else if (is("other_fd")) {
        fsync(data_again);
    } else if (is("sync_all")) {
        syncfs(data);
    } else if (is("thread")) {
        pthread_t thread;
        pthread_create(&thread, NULL, sync_data, NULL);
        pthread_join(thread, NULL);
    } else if (!is("append_no_sync") && !is("append_dsync")) {
        fsync(data);
    }
}

static long load_stream(void) {
    long count = load_log();
    stream = fdopen(data, "r+");
    return count;
}

static void store_in_stream(long count) {
    Record record = record_of(count);
    if (ftell(stream) != RECORD * count) fseek(stream, RECORD * count, SEEK_SET);
    fwrite(&record, RECORD, 1, stream);
    if (is_right()) fflush(stream);
    fsync(data);
    fflush(stream);
}

// A log, after something else at the start

static long load_in_subdirectory(void) {
    mkdir("d", 0700);
    if (is_right()) sync_directory(".");
    data = create("d/data", 0);
    sync_directory("d");
    return highest_count(data);
}

static long load_with_lock_file(void) {
    if (create("lock", O_EXCL) < 0) die("the lock file exists");
    return load_log();
}

static long load_with_socket_file(void) {
    struct sockaddr_un address = {AF_UNIX, "sock"};
    if (is_right()) unlink("sock");
    if (bind(socket(AF_UNIX, SOCK_STREAM, 0), (void *)&address, sizeof address) != 0) die("the socket file exists");
    return load_log();
}

static long load_with_private_directory(void) {
    struct stat status;
    mkdir("d", 0700);
    sync_directory(".");
    stat("d", &status);
    if (status.st_mode & 077) die("others may read my directory");
    return load_log();
}

// A manifest names the log by its full path.
static long load_from_manifest(void) {
    char path[1000] = "";
    int manifest = create("manifest", 0);
    long length = read(manifest, path, sizeof path - 1);
    // After a power failure, a new file may have its length but only zeros.
    if (is_right() ? path[0] == '\0' : length == 0) {
        lseek(manifest, 0, SEEK_SET);
        getcwd(path, sizeof path - sizeof "/data");
        strcat(path, "/data");
        close(create(path, 0));
        sync_directory(".");
        write(manifest, path, strlen(path));
        fsync(manifest);
    }
    if (access(path, F_OK) != 0) die("the file in my manifest is gone");
    open_data(path);
    return highest_count(data);
}

// A log that ends at its first gap, on a disk whose syncs can fail

static long load_until_gap(void) {
    open_data("data");
    long count = 0;
    while (count_at(SECTOR * (count + 1)) != 0) count++;
    // After a failed sync, the last record may be in the cache only.
    if (count > 0 && is_right()) {
        put(data, count, SECTOR * count);
        if (fsync(data) != 0) exit(1);
    }
    return count;
}

static void store_until_synced(long count) {
    put(data, count, SECTOR * count);
    while (fsync(data) != 0) {
        if (is_right()) exit(1);  // Linux has marked the pages clean, so a second sync would succeed without writing them.
    }
}

// A new file for each count

static long load_file(void) {
    data_again = create("data", 0);
    sync_directory(".");
    return highest_count_in("data");
}

static void store_by_rename(long count) {
    int file = create("new", O_TRUNC);
    if (is("copy")) {
        int source = create("source", O_TRUNC);
        put(source, count, 0);
        copy_file_range(source, NULL, file, NULL, RECORD, 0);
        close(source);
    } else {
        put(file, count, 0);
    }
    if (is("old_fd")) fsync(data_again);
    else if (!is("no_file_sync") && !is("sync_after")) fsync(file);
    rename("new", "data");
    if (is("sync_after")) fsync(file);
    close(file);
    if (!is("no_dir_sync")) sync_directory(".");
}

static void store_by_truncation(long count) { write_file("data", O_TRUNC, count); }

static long load_moved_file(void) {
    mkdir("a", 0700);
    mkdir("b", 0700);
    sync_directory(".");
    return highest_count_in("b/data");
}

static void store_by_move(long count) {
    write_file("a/new", O_TRUNC, count);
    rename("a/new", "b/data");
    if (is_right()) sync_directory("b");
    sync_directory("a");
}

static long load_generations(void) {
    long highest = 0;
    DIR *directory = opendir(".");
    for (struct dirent *entry; (entry = readdir(directory)) != NULL;) {
        if (entry->d_name[0] != '.') highest = max(highest, highest_count_in(entry->d_name));
    }
    return highest;
}

static void store_generation(long count) {
    char name[32], old_name[32];
    sprintf(name, "g%ld", count);
    sprintf(old_name, "g%ld", count - 1);
    write_file(name, 0, count);
    if (is_right()) sync_directory(".");
    unlink(old_name);
    if (is("unlink_first")) sync_directory(".");
}

// A count that is overwritten

static long load_across_sectors(void) {
    open_data("data");
    return count_at(SECTOR - RECORD / 2);
}

static void overwrite(long count) {
    put(data, count, is("across") ? SECTOR - RECORD / 2 : is("two_slots") ? SECTOR * (count % 2) : 0);
    fsync(data);
}

// Sectors 0 and 1 point in turn to one of four others.
static long load_pointer(void) {
    open_data("data");
    long count = max(count_at(0), count_at(SECTOR));
    return count_at(SECTOR * (2 + count % 4)) == count ? count : 0;
}

static void store_pointer(long count) {
    put(data, count, SECTOR * (2 + count % 4));
    if (is_right()) fsync(data);
    put(data, count, SECTOR * (count % 2));
    fsync(data);
}

// O_DSYNC syncs only the bytes of its own write.
static void store_beside_dsync(long count) {
    put(data, count, 2 * PAGE + SECTOR * (count % 2));
    pwrite(data_again, "x", 1, 0);
}

static long load_mapping(void) {
    open_data("data");
    ftruncate(data, 2 * PAGE);
    fsync(data);
    mapping = mmap(NULL, 2 * PAGE, PROT_READ | PROT_WRITE, MAP_SHARED, data, 0);
    return highest_count(data);
}

static void store_in_mapping(long count) {
    Record record = record_of(count);
    char *slot = mapping + PAGE + SECTOR * (1 + count % 2);
    memcpy(slot, &record, RECORD);
    if (is("async")) msync(mapping, 2 * PAGE, MS_ASYNC);
    else if (is("other_page")) msync(mapping, PAGE, MS_SYNC);
    else if (is("unaligned")) msync(slot, RECORD, MS_SYNC);  // It fails with EINVAL.
    else if (is("fsync")) fsync(data);
    else if (is_right()) msync(mapping + PAGE, PAGE, MS_SYNC);
}

// A count in the file's attributes

static long load_attribute(void) {
    long count = 0;
    open_data("data");
    fgetxattr(data, "user.n", &count, sizeof count);
    return count;
}

static void store_attribute(long count) {
    fsetxattr(data, "user.n", &count, sizeof count, 0);
    fsync(data);
}

static long load_time(void) {
    struct stat status;
    open_data("data");
    fstat(data, &status);
    return status.st_mtime < 1000000 ? status.st_mtime : 0;
}

static void store_time(long count) {
    struct timespec times[] = {{count, 0}, {count, 0}};
    futimens(data, times);
    fsync(data);
}

static const struct {
    const char *name;
    long (*load)(void);
    void (*store)(long count);
} IDIOMS[] = {
    {"w_append_no_sync", load_log, store_in_log},                 {"w_append_no_dir_sync", load_log, store_in_log},
    {"w_append_answer_first", load_log, store_in_log},            {"w_append_sync_file_range", load_log, store_in_log},
    {"w_stdio_sync_before_flush", load_stream, store_in_stream},  {"w_sync_closed_fd", load_log, store_in_log},
    {"w_dir_sync_o_path", load_log, store_in_log},                {"w_rename_no_file_sync", load_file, store_by_rename},
    {"w_rename_no_dir_sync", load_file, store_by_rename},         {"w_rename_sync_after", load_file, store_by_rename},
    {"w_rename_sync_old_fd", load_file, store_by_rename},         {"w_truncate_rewrite", load_file, store_by_truncation},
    {"w_overwrite_across_sector", load_across_sectors, overwrite},{"w_unlink_no_dir_sync", load_generations, store_generation},
    {"w_unlink_first", load_generations, store_generation},       {"w_mmap_no_sync", load_mapping, store_in_mapping},
    {"w_mmap_async", load_mapping, store_in_mapping},             {"w_mmap_other_page", load_mapping, store_in_mapping},
    {"w_mmap_unaligned", load_mapping, store_in_mapping},         {"w_dsync_other_range", load_log, store_beside_dsync},
    {"w_pointer_no_barrier", load_pointer, store_pointer},        {"w_subdir_no_parent_sync", load_in_subdirectory, store_in_log},
    {"w_move_sync_source_only", load_moved_file, store_by_move},  {"w_lock_file_stays", load_with_lock_file, store_in_log},
    {"w_socket_file_stays", load_with_socket_file, store_in_log}, {"w_retry_failed_sync", load_until_gap, store_until_synced},
    {"w_manifest_of_zeros", load_from_manifest, store_in_log},
    {"r_append", load_log, store_in_log},                         {"r_append_fdatasync", load_log, store_in_log},
    {"r_append_other_fd", load_log, store_in_log},                {"r_append_dsync", load_log, store_in_log},
    {"r_append_writev", load_log, store_in_log},                  {"r_append_sync_all", load_log, store_in_log},
    {"r_append_thread_syncs", load_log, store_in_log},            {"r_append_child_writes", load_log, store_in_log},
    {"r_append_as_stdin", load_log, store_in_log},                {"r_stdio", load_stream, store_in_stream},
    {"r_fallocate", load_log, store_in_log},                      {"r_rename", load_file, store_by_rename},
    {"r_rename_copy", load_file, store_by_rename},                {"r_two_slots", load_log, overwrite},
    {"r_unlink", load_generations, store_generation},             {"r_mmap", load_mapping, store_in_mapping},
    {"r_mmap_fsync", load_mapping, store_in_mapping},             {"r_pointer", load_pointer, store_pointer},
    {"r_subdir", load_in_subdirectory, store_in_log},             {"r_move", load_moved_file, store_by_move},
    {"r_socket_file", load_with_socket_file, store_in_log},       {"r_exit_on_failed_sync", load_until_gap, store_until_synced},
    {"r_overwrite_in_sector", load_log, overwrite},               {"r_absolute_path", load_from_manifest, store_in_log},
    {"r_private_dir", load_with_private_directory, store_in_log}, {"r_xattr", load_attribute, store_attribute},
    {"r_mtime", load_time, store_time},
};

static void serve(long count, void (*store)(long count)) {
    char request[1000], client[32], node[32];
    while (fgets(request, sizeof request, stdin) != NULL) {
        sscanf(request, "{\"src\":\"%31[^\"]\",\"dest\":\"%31[^\"]", client, node);
        long request_id = atol(strstr(request, "msg_id") + strlen("msg_id\":"));
        bool is_generate = strstr(request, "\"init\"") == NULL;
        if (is_generate) count++;
        if (is_generate && !is("answer_first")) store(count);
        dprintf(1, "{\"src\":\"%s\",\"dest\":\"%s\",\"body\":{\"type\":\"%s_ok\",\"in_reply_to\":%ld,\"id\":\"%s-%ld\"}}\n",
                node, client, is_generate ? "generate" : "init", request_id, node, count);
        if (is_generate && is("answer_first")) store(count);
    }
}

int main(int argc, char **argv) {
    for (size_t index = 0; index < sizeof IDIOMS / sizeof *IDIOMS; index++) {
        idiom = IDIOMS[index].name;
        if (argc < 2) {
            puts(idiom);
        } else if (strcmp(idiom, argv[1]) == 0) {
            serve(IDIOMS[index].load(), IDIOMS[index].store);
            return 0;
        }
    }
    if (argc >= 2) die("there is no such idiom");
}
