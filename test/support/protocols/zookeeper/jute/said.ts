/**
 * Reads captured traffic between real clients and a real ZooKeeper server, stored in `captures/`.
 */
import { readFileSync } from 'node:fs';

export const CLIENTS = ['java', 'kazoo', 'c'] as const;

export interface Said {
  readonly connection: string;
  readonly by: 'client' | 'server';
  readonly frame: Buffer;
  /**
   * True for the first frame in each direction, which is the connect request or response and has
   * its own format.
   */
  readonly isConnect: boolean;
}

/**
 * Reads one client's capture. The path is relative to the project root, because compiled code is in
 * another directory.
 */
export function readSaid(client: string): Said[] {
  const path = `test/unit/protocols/zookeeper/jute/captures/${client}.txt`;
  const lines = readFileSync(path, 'utf8').split('\n').slice(1, -1);
  const begun = new Set<string>();
  return lines.map((line) => {
    const [connection, side, hex] = line.split(' ') as [string, string, string];
    const isConnect = !begun.has(connection + side);
    begun.add(connection + side);
    const by = side === '>' ? 'client' : 'server';
    return { connection, by, frame: Buffer.from(hex, 'hex'), isConnect };
  });
}

export const requestsSaid = (client: string): Buffer[] =>
  readSaid(client).flatMap((one) => (one.by === 'client' && !one.isConnect ? [one.frame] : []));
