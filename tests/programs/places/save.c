// Writes a file through the C library's buffer, and syncs it.
#include <stdio.h>
#include <unistd.h>

__attribute__((noinline)) static int save(const char *path) {
  FILE *file = fopen(path, "w");
  fputs("text", file);
  fflush(file);
  return fsync(fileno(file)) != 0;
}

int main(int count, char **arguments) { return 2 * save(count > 1 ? arguments[1] : "file"); }
