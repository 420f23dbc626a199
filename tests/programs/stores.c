// Stores to a large, sparse mapping, each before something that could depend on it.
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

int main(void) {
    int mapped = open("mapped", O_RDWR | O_CREAT, 0644), unnamed = open(".", O_TMPFILE | O_RDWR, 0644);
    if (ftruncate(mapped, 1L << 36)) return 1;
    char *bytes = mmap(0, 1L << 36, PROT_READ | PROT_WRITE, MAP_SHARED, mapped, 0);
    bytes[0] = 'a';
    if (write(unnamed, "x", 1) != 1 || linkat(unnamed, "", AT_FDCWD, "named", AT_EMPTY_PATH)) return 2;
    bytes[1] = 'b';
    puts("stored");
    fflush(stdout);
    bytes[2] = 'c';
    fsync(unnamed);
    bytes[3] = 'd';
}
