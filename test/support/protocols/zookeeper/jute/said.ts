/** What real clients and a real ZooKeeper said to each other, kept in `said/`. */
import { readFileSync } from 'node:fs';

export const CLIENTS = ['java', 'kazoo', 'c'] as const;

export interface Said {
  readonly connection: string;
  readonly by: 'client' | 'server';
  readonly frame: Buffer;
  /** The first frame of its side has a form of its own. */
  readonly isConnect: boolean;
}

/** Found from the folder of the project: compiled code lies elsewhere. */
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
