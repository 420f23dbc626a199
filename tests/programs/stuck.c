// A node that never answers. Its argument is the way in which it fails.
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

volatile int seconds;

static void crashes(void) { *(volatile int *)0 = 1; }

static void aborts(void) { abort(); }

static void computes(void) { for (;;) seconds++; }

static void *spins(void *unused) { for (;;) {} }

static void counts(void) { for (;; seconds++) sleep(1); }

int main(int count, char **arguments) {
  if (!strcmp(arguments[1], "crashes")) crashes();
  if (!strcmp(arguments[1], "aborts")) aborts();
  // Only at its first start, since it takes elara 20 s to give up.
  if (!strcmp(arguments[1], "computes") && !mkdir("computed", 0700)) sync(), computes();
  pthread_t thread;
  pthread_create(&thread, 0, spins, 0);
  counts();
}
