/**
 * A TCP server that never sends anything. It listens on all addresses of its machine, including
 * those added later. Argument: the port.
 */
import { createServer } from 'node:net';

createServer((socket) => socket.on('error', () => {})).listen(Number(process.argv[2]), '0.0.0.0');
