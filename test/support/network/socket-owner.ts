/** Finds the process that holds the local end of a TCP connection, from Linux's /proc. */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';

const LOCAL_ADDRESS_COLUMN = 1;
const REMOTE_ADDRESS_COLUMN = 2;
const STATE_COLUMN = 3;
const INODE_COLUMN = 9;
/** A new connection may reuse the ports of one in this state. */
const TIME_WAIT = '06';

/**
 * Cache of each socket's local port, by inode. Reading /proc/net/tcp blocks for 10 ms or more, so a
 * read per process and connection would make a proxy fall behind redialing members forever. Entries
 * never go stale, because a socket keeps its port.
 */
let localPorts = new Map<string, number>();
/** The connections at the last read, as "LOCAL_PORT REMOTE_PORT". */
let connections = new Set<string>();

/**
 * Returns the PID among `pids` that has a socket with the given local port. With `remotePort`, a
 * connection that its owner has abandoned needs no new read, so a proxy can clear a backlog of them.
 */
export function findPortOwner(
  pids: readonly number[],
  port: number,
  remotePort?: number,
): number | undefined {
  const inodes = pids.map(listSocketInodes);
  const find = () =>
    pids.find((_, i) => inodes[i]!.some((inode) => localPorts.get(inode) === port));
  const cachedOwner = find();
  if (cachedOwner !== undefined || connections.has(`${port} ${remotePort}`)) return cachedOwner;
  readSocketTable();
  return find();
}

/** Whether `pid` holds a socket whose local port is `port`. */
export function holdsPort(pid: number, port: number): boolean {
  return findPortOwner([pid], port) !== undefined;
}

function readSocketTable(): void {
  const lines = readFileSync('/proc/net/tcp', 'utf8').trim().split('\n').slice(1);
  const rows = lines.map((line) => line.trim().split(/\s+/));
  localPorts = new Map();
  connections = new Set();
  for (const row of rows) {
    const parsePort = (column: number) => Number.parseInt(row[column]!.slice(-4), 16);
    const localPort = parsePort(LOCAL_ADDRESS_COLUMN);
    localPorts.set(row[INODE_COLUMN]!, localPort);
    if (row[STATE_COLUMN] !== TIME_WAIT)
      connections.add(`${localPort} ${parsePort(REMOTE_ADDRESS_COLUMN)}`);
  }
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
