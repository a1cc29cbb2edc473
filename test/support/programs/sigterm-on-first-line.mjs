/**
 * Preloaded before a CLI command. Sends the process SIGTERM as soon as it prints its first line,
 * like a script that waits for that line. A long-running command prints it with `write`.
 */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';

let hasPrinted = false;
for (const name of ['write', 'writeSync']) {
  const write = fs[name];
  fs[name] = (fd, ...args) => {
    const result = write(fd, ...args);
    if (fd === 1 && !hasPrinted) process.kill(process.pid, 'SIGTERM');
    hasPrinted ||= fd === 1;
    return result;
  };
}
syncBuiltinESMExports();
