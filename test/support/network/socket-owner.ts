/** Finds the process that holds the local end of a TCP connection, from Linux's /proc. */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';

const LOCAL_ADDRESS_COLUMN = 1;
const INODE_COLUMN = 9;

/**
 * Cache of each socket's local port, by inode. Reading /proc/net/tcp blocks for 10 ms or more, so a
 * read per process and connection would make a proxy fall behind redialing members forever. Entries
 * never go stale, because a socket keeps its port.
 */
let localPorts = new Map<string, number>();

/** Returns the PID among `pids` that has a socket with the given local port. */
export function findPortOwner(pids: readonly number[], port: number): number | undefined {
  const inodes = pids.map(listSocketInodes);
  const find = () =>
    pids.find((_, i) => inodes[i]!.some((inode) => localPorts.get(inode) === port));
  const cachedOwner = find();
  if (cachedOwner !== undefined) return cachedOwner;
  localPorts = readLocalPorts();
  return find();
}

/** Whether `pid` holds a socket whose local port is `port`. */
export function holdsPort(pid: number, port: number): boolean {
  return findPortOwner([pid], port) !== undefined;
}

function readLocalPorts(): Map<string, number> {
  const lines = readFileSync('/proc/net/tcp', 'utf8').trim().split('\n').slice(1);
  const rows = lines.map((line) => line.trim().split(/\s+/));
  return new Map(
    rows.map((row) => [
      row[INODE_COLUMN]!,
      Number.parseInt(row[LOCAL_ADDRESS_COLUMN]!.slice(-4), 16),
    ]),
  );
}

function listSocketInodes(pid: number): string[] {
  const fdDir = `/proc/${pid}/fd`;
  return readOrFallback(() => readdirSync(fdDir), []).flatMap((fd) => {
    const target = readOrFallback(() => readlinkSync(`${fdDir}/${fd}`), '');
    return /^socket:\[(\d+)\]$/.exec(target)?.[1] ?? [];
  });
}

/**
 * Returns `fallback` if the read fails, because a process may exit or a descriptor may close during
 * the read.
 */
function readOrFallback<T>(read: () => T, fallback: T): T {
  try {
    return read();
  } catch {
    return fallback;
  }
}
