/**
 * Reads captured traffic between real clients and a real ZooKeeper server, stored in `captures/`.
 */
import { readFileSync } from 'node:fs';

export const CLIENTS = ['java', 'kazoo', 'c'] as const;

export interface CapturedFrame {
  readonly connection: string;
  readonly sender: 'client' | 'server';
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
export function readCapture(client: string): CapturedFrame[] {
  const path = `test/unit/protocols/zookeeper/jute/captures/${client}.txt`;
  const lines = readFileSync(path, 'utf8').split('\n').slice(1, -1);
  const seenStreams = new Set<string>();
  return lines.map((line) => {
    const [connection, side, hex] = line.split(' ') as [string, string, string];
    const isConnect = !seenStreams.has(connection + side);
    seenStreams.add(connection + side);
    const sender = side === '>' ? 'client' : 'server';
    return { connection, sender, frame: Buffer.from(hex, 'hex'), isConnect };
  });
}

export const readCapturedRequests = (client: string): Buffer[] =>
  readCapture(client).flatMap((captured) =>
    captured.sender === 'client' && !captured.isConnect ? [captured.frame] : [],
  );
