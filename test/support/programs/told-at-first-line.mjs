/** Loaded before a command: it is told to end in the moment in which it prints its first line, as by a script that waits for that line. */
const write = process.stdout.write.bind(process.stdout);
process.stdout.write = (...given) => {
  process.stdout.write = write;
  const isTaken = write(...given);
  process.kill(process.pid, 'SIGTERM');
  return isTaken;
};
