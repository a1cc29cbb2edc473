/** A TCP relay between two regions, which a test can cut or point at another cluster. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { parseHostPort } from '../../../src/common/lib/net/address.js';

export type Wan = Awaited<ReturnType<typeof startWan>>;

export async function startWan(getTarget: () => string) {
  const sockets = new Set<Socket>();
  let isCut = false;
  const relay = (from: Socket, to: Socket): void => {
    sockets.add(from);
    from
      .setNoDelay()
      .on('data', (chunk) => to.write(chunk))
      .on('error', () => {});
    from.on('close', () => {
      sockets.delete(from);
      to.destroy();
    });
    if (isCut) from.pause();
  };
  const server = createServer((inbound) => {
    const outbound = connect(parseHostPort(getTarget())!);
    relay(inbound, outbound);
    relay(outbound, inbound);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    /** Stops all delivery without closing any connection. */
    cut(): void {
      isCut = true;
      for (const socket of sockets) socket.pause();
    },
    heal(): void {
      isCut = false;
      for (const socket of sockets) socket.resume();
    },
    close(): void {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}
