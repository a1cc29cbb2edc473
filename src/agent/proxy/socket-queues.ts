/** Reads how much data waits in the kernel's buffers of TCP sockets, from Linux's socket tables. */
import { closeSync, openSync, readv } from 'node:fs';
import type { Socket } from 'node:net';
import { promisify } from 'node:util';

/** A row has its number, the local and remote HEX:PORT, the state and the two queues' sizes. */
const SOCKET_ROW = /^ *\d+: \w+:(\w+) \w+:(\w+) \w+ (\w+):(\w+) /gm;
const PART_BYTES = 2_048;
const PARTS_PER_READ = 512;

export interface SocketQueues {
  /** Returns the socket's unsent and unread bytes, or 0 on a system without the tables. */
  getBytes(socket: Socket): number;
}

/** Never rejects. */
export async function readSocketQueues(): Promise<SocketQueues> {
  const tables = await Promise.all(['tcp', 'tcp6'].map((name) => readTable(name).catch(() => '')));
  const bytesByPorts = new Map<string, number>();
  for (const row of tables.join('').matchAll(SOCKET_ROW)) {
    const [local, remote, unsent, unread] = row.slice(1).map((it) => Number.parseInt(it, 16));
    const bytes = unsent! + unread!;
    if (bytes > 0) bytesByPorts.set(`${local} ${remote}`, bytes);
  }
  return {
    getBytes: (socket) => bytesByPorts.get(`${socket.localPort} ${socket.remotePort}`) ?? 0,
  };
}

/**
 * A plain read returns one page, so `readFile` would need an iteration of the event loop for every 27
 * sockets, while their buffers fill. A vectored read continues as long as each part is filled.
 */
async function readTable(name: string): Promise<string> {
  const fd = openSync(`/proc/self/net/${name}`, 'r');
  try {
    const buffer = Buffer.allocUnsafe(PARTS_PER_READ * PART_BYTES);
    const parts = Array.from({ length: PARTS_PER_READ }, (_, i) =>
      buffer.subarray(i * PART_BYTES, (i + 1) * PART_BYTES),
    );
    for (let text = ''; ;) {
      const { bytesRead } = await promisify(readv)(fd, parts);
      if (bytesRead === 0) return text;
      text += buffer.toString('latin1', 0, bytesRead);
    }
  } finally {
    closeSync(fd);
  }
}
