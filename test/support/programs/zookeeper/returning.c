/*
 * Polls one node and prints each new value and session expiry, to show how the C client reacts when
 * the cluster is replaced.
 */
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include <zookeeper.h>

#define TIMEOUT_MS 4000
#define POLL_INTERVAL_US 100000

static void ignore_event(zhandle_t *from, int type, int state, const char *path, void *context) {}

int main(int count, char **args) {
  char previous[32] = "", value[32], created[32];
  zoo_set_debug_level(0);
  setvbuf(stdout, NULL, _IOLBF, 0);
  zhandle_t *client = zookeeper_init(args[1], ignore_event, TIMEOUT_MS, NULL, NULL, 0);
  while (zoo_state(client) != ZOO_CONNECTED_STATE) usleep(POLL_INTERVAL_US);
  zoo_create(client, "/held", "", 0, &ZOO_OPEN_ACL_UNSAFE, ZOO_EPHEMERAL, created, sizeof created);
  zoo_wget(client, "/here", ignore_event, NULL, value, &(int){sizeof value}, NULL);
  for (;; usleep(POLL_INTERVAL_US)) {
    if (zoo_state(client) == ZOO_EXPIRED_SESSION_STATE) {
      puts("expired");
      zookeeper_close(client);
      client = zookeeper_init(args[1], ignore_event, TIMEOUT_MS, NULL, NULL, 0);
    }
    int length = sizeof value - 1;
    if (zoo_get(client, "/here", 0, value, &length, NULL) != ZOK) continue;
    value[length < 0 ? 0 : length] = 0;
    if (strcmp(value, previous) != 0) puts(value);
    strcpy(previous, value);
  }
}
