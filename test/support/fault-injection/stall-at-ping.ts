/**
 * Blocks this process at the worst moment for a keepalive timeout: right after an HTTP/2 PING was
 * queued. The PING has not been sent yet, and its timeout expires during the stall.
 */
import { once } from 'node:events';
import { connect } from 'node:http2';

interface PingableSession {
  readonly socket: { readonly remotePort?: number };
  ping(...args: unknown[]): boolean;
}

/**
 * Blocks the process for `ms` after its next HTTP/2 PING, and resolves afterwards. `address` is any
 * HTTP/2 server, needed only to obtain the session prototype. If `port` is set, only a PING to that
 * remote port counts.
 */
export async function stallAtPing(address: string, ms: number, port?: number): Promise<void> {
  const session = connect(`http://${address}`);
  await once(session, 'connect');
  // The prototype that client and server HTTP/2 sessions share.
  const sessionPrototype = Object.getPrototypeOf(Object.getPrototypeOf(session)) as PingableSession;
  session.destroy();
  const { ping } = sessionPrototype;
  await new Promise<void>((resolve) => {
    sessionPrototype.ping = function (...args) {
      if (port !== undefined && this.socket.remotePort !== port) return ping.apply(this, args);
      sessionPrototype.ping = ping;
      const isSent = ping.apply(this, args);
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
      resolve();
      return isSent;
    };
  });
}
