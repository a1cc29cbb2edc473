/**
 * Preloaded before a CLI command. Sends the process SIGTERM as soon as it prints its first line,
 * like a script that waits for that line.
 */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';

const { writeSync } = fs;
let hasPrinted = false;
fs.writeSync = (fd, ...args) => {
  const byteCount = writeSync(fd, ...args);
  if (fd === 1 && !hasPrinted) process.kill(process.pid, 'SIGTERM');
  hasPrinted ||= fd === 1;
  return byteCount;
};
syncBuiltinESMExports();
