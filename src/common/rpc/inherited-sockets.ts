/**
 * Listening sockets from systemd's socket activation (see sd_listen_fds(3)). systemd keeps them open
 * while the process restarts, so new connections wait in the accept queue instead of being refused.
 *
 * A listener gets the socket that has its address. No connection is accepted before `start` or
 * after `stop`, because the next process can serve it.
 */
import { fstatSync, readFileSync } from 'node:fs';
import { createServer, type Server, Socket } from 'node:net';
import { endianness } from 'node:os';
import { formatHostPort } from '../lib/net/address.js';
import { LISTEN_BACKLOG } from '../model/limits.js';
import type { BoundListener } from './tcp-listener.js';

const FIRST_FD = 3;

interface StreamSocket {
  readonly handle: Socket;
  accept: ((socket: Socket) => void) | undefined;
}

export class InheritedSockets {
  /** The descriptors of the unclaimed UDP sockets, by address. */
  readonly #datagrams = new Map<string, number>();
  readonly #streams = new Map<string, StreamSocket>();
  readonly #servers: Server[] = [];

  /** Returns the sockets of this process, if any, and hides their variables from its children. */
  static take(): InheritedSockets | undefined {
    const { LISTEN_PID: pid, LISTEN_FDS: count = '' } = process.env;
    for (const name of ['LISTEN_PID', 'LISTEN_FDS', 'LISTEN_FDNAMES']) delete process.env[name];
    if (pid !== String(process.pid)) return undefined;
    if (!/^\d{1,4}$/.test(count))
      throw new Error(`LISTEN_FDS is "${count}": set it to the number of sockets`);
    const sockets = new InheritedSockets();
    for (let i = 0; i < Number(count); i++) sockets.#add(FIRST_FD + i);
    return sockets;
  }

  #add(fd: number): void {
    let handle: Socket;
    try {
      handle = new Socket({ fd, readable: false, writable: false });
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ERR_INVALID_FD_TYPE') throw error;
      return void this.#datagrams.set(readUdpAddress(fd), fd);
    }
    const { localAddress, localPort } = handle;
    if (localAddress === undefined || localPort === undefined)
      throw new Error(`socket ${fd} from systemd has no port: use ListenStream=127.0.0.1:PORT`);
    this.#streams.set(formatHostPort(localAddress, localPort), { handle, accept: undefined });
  }

  /** The addresses of the sockets that no listener has claimed. */
  get unclaimed(): string[] {
    const streams = [...this.#streams].flatMap(([address, { accept }]) =>
      accept ? [] : [address],
    );
    return [...new Set([...streams, ...this.#datagrams.keys()])];
  }

  /** Returns the descriptor of the UDP socket with the address, which the caller then owns. */
  claimDatagram(address: string): number | undefined {
    const fd = this.#datagrams.get(address);
    this.#datagrams.delete(address);
    return fd;
  }

  /**
   * Returns a listener if there is an unclaimed socket with the address. The socket outlives the
   * listener, since its address cannot be bound again while systemd holds it.
   */
  claim(address: string, accept: (socket: Socket) => void): BoundListener | undefined {
    const stream = this.#streams.get(address);
    if (stream === undefined || stream.accept !== undefined) return undefined;
    stream.accept = accept;
    const close = (): void => {
      if (stream.accept === accept) stream.accept = undefined;
    };
    return { address, close };
  }

  /** Starts to accept. Connections to an unclaimed socket are reset, or they would wait forever. */
  start(): void {
    for (const stream of this.#streams.values()) {
      const server = createServer({ noDelay: true }, (socket) => {
        if (stream.accept !== undefined) stream.accept(socket);
        else socket.on('error', () => {}).resetAndDestroy();
      });
      // After an accept error, such as a lack of file descriptors, the server goes on accepting.
      this.#servers.push(server.on('error', () => {}).listen(stream.handle, LISTEN_BACKLOG));
    }
  }

  stop(): void {
    for (const server of this.#servers.splice(0)) server.close();
  }
}

/** Asks the kernel, because Node.js tells a UDP socket's address only once it consumes datagrams. */
function readUdpAddress(fd: number): string {
  const inode = String(fstatSync(fd).ino);
  const rows = readFileSync('/proc/self/net/udp', 'utf8').split('\n');
  const fields = rows.map((row) => row.trim().split(/ +/)).find((row) => row[9] === inode);
  const [ip, port] = fields?.[1]?.split(':') ?? [];
  if (ip === undefined || port === undefined)
    throw new Error(`socket ${fd} from systemd is not TCP or UDP over IPv4: use 127.0.0.1:PORT`);
  const bytes = Buffer.from(ip, 'hex');
  if (endianness() === 'LE') bytes.reverse();
  return formatHostPort(bytes.join('.'), Number.parseInt(port, 16));
}
