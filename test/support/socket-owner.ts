/** Finds the process that holds the local end of a TCP connection, from Linux's /proc. */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';

const LOCAL_ADDRESS = 1;
const INODE = 9;

/**
 * The local port of each socket, by inode, as last read. A read blocks for 10 ms or more. With one
 * read for each process and connection, a proxy falls behind members that redial, and never
 * catches up. An entry cannot become wrong, because a socket keeps its port.
 */
let localPorts = new Map<string, number>();

/** Returns the one of `pids` that holds a socket whose local port is `port`. */
export function findPortOwner(pids: readonly number[], port: number): number | undefined {
  const inodes = pids.map(listSocketInodes);
  const find = () => pids.find((_, i) => inodes[i]!.some((one) => localPorts.get(one) === port));
  const known = find();
  if (known !== undefined) return known;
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
    rows.map((row) => [row[INODE]!, Number.parseInt(row[LOCAL_ADDRESS]!.slice(-4), 16)]),
  );
}

function listSocketInodes(pid: number): string[] {
  const folder = `/proc/${pid}/fd`;
  return unlessGone(() => readdirSync(folder), []).flatMap((fd) => {
    const target = unlessGone(() => readlinkSync(`${folder}/${fd}`), '');
    return /^socket:\[(\d+)\]$/.exec(target)?.[1] ?? [];
  });
}

/** A process may exit, and a descriptor may close, while it is being read. */
function unlessGone<T>(read: () => T, fallback: T): T {
  try {
    return read();
  } catch {
    return fallback;
  }
}
