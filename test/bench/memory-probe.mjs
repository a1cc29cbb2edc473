/**
 * Preloaded into a process, to measure its live memory. Each connection to its socket gets the
 * process's memory use after full garbage collections. Requires Linux.
 */
import { createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

/** Finalizers run after a collection, and the next one frees what they have released. */
const COLLECTIONS = 3;

const server = createServer(async (socket) => {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc');
  for (let i = 0; i < COLLECTIONS; i++) {
    await sleep(50);
    collect();
  }
  socket.end(JSON.stringify(process.memoryUsage()));
});
server.listen(`\0rollcall-memory-probe-${process.pid}`).unref();
