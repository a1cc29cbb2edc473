/* Polls one node and prints each new value and session expiry, to show how kazoo reacts when the cluster is replaced. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include <zookeeper.h>

#define TIMEOUT_MS 4000
#define LOOK_US 100000

static void hear(zhandle_t *from, int type, int state, const char *path, void *context) {}

int main(int count, char **args) {
  char told[32] = "", value[32], made[32];
  zoo_set_debug_level(0);
  setvbuf(stdout, NULL, _IOLBF, 0);
  zhandle_t *client = zookeeper_init(args[1], hear, TIMEOUT_MS, NULL, NULL, 0);
  while (zoo_state(client) != ZOO_CONNECTED_STATE) usleep(LOOK_US);
  zoo_create(client, "/held", "", 0, &ZOO_OPEN_ACL_UNSAFE, ZOO_EPHEMERAL, made, sizeof made);
  zoo_wget(client, "/here", hear, NULL, value, &(int){sizeof value}, NULL);
  for (;; usleep(LOOK_US)) {
    if (zoo_state(client) == ZOO_EXPIRED_SESSION_STATE) {
      puts("expired");
      zookeeper_close(client);
      client = zookeeper_init(args[1], hear, TIMEOUT_MS, NULL, NULL, 0);
    }
    int length = sizeof value - 1;
    if (zoo_get(client, "/here", 0, value, &length, NULL) != ZOK) continue;
    value[length < 0 ? 0 : length] = 0;
    if (strcmp(value, told) != 0) puts(value);
    strcpy(told, value);
  }
}
