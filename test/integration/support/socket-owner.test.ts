import { once } from 'node:events';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { findPortOwner } from '../../support/network/socket-owner.js';

test('a backlog of abandoned connections does not cost a read of the socket table each', async () => {
  const sockets: Socket[] = [];
  const server = createServer({ allowHalfOpen: true }, (socket) => sockets.push(socket));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const read = vi.spyOn(fs, 'readFileSync');
  syncBuiltinESMExports();
  onTestFinished(() => {
    read.mockRestore();
    syncBuiltinESMExports();
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  const dial = async () => {
    const socket = connect(port, '127.0.0.1');
    sockets.push(socket);
    await once(socket, 'connect');
    return { socket, localPort: socket.localPort! };
  };
  const backlog = await Promise.all(Array.from({ length: 20 }, dial));
  await Promise.all(backlog.map(({ socket }) => once(socket.destroy(), 'close')));
  for (const { localPort } of backlog)
    expect(findPortOwner([process.pid], localPort, port)).toBeUndefined();
  expect(read).toHaveBeenCalled();
  // The kernel may omit a row if the table changes during the read, which costs another read.
  expect(read.mock.calls.length).toBeLessThan(5);
  expect(findPortOwner([process.pid], (await dial()).localPort, port)).toBe(process.pid);
});
