/** Kills a process tree, so that an interrupted test run leaves no processes behind. */
import { spawnSync } from 'node:child_process';

/** Sends SIGKILL to every descendant of `pid`, but not to `pid`. Does nothing where `ps` is missing. */
export function killDescendants(pid) {
  const { stdout } = spawnSync('ps', ['-A', '-o', 'pid=', '-o', 'ppid='], { encoding: 'utf8' });
  const rows = (stdout ?? '').split('\n').map((line) => line.trim().split(/\s+/).map(Number));
  const tree = [pid];
  for (const parent of tree)
    for (const [child, parentOfChild] of rows) if (parentOfChild === parent) tree.push(child);
  for (const descendant of tree.slice(1)) {
    try {
      process.kill(descendant, 'SIGKILL');
    } catch {
      // The process has already exited since `ps` listed it.
    }
  }
}
