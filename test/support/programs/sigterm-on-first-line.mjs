/**
 * Preloaded before a CLI command. Sends the process SIGTERM as soon as it prints its first line,
 * like a script that waits for that line.
 */
const write = process.stdout.write.bind(process.stdout);
process.stdout.write = (...args) => {
  process.stdout.write = write;
  const writeResult = write(...args);
  process.kill(process.pid, 'SIGTERM');
  return writeResult;
};
