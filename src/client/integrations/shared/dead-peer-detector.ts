/**
 * Dead peer detection for the connections of the integrations and the agent's proxy. A machine that
 * lost power closes no connection, so a call without a deadline would wait for TCP, about 15 minutes.
 *
 * A timeout in the catalog only starts the detection, because the server may just be cut off from the
 * cluster. Its connections are closed if a TCP probe is neither accepted nor refused, and none of
 * them receives a byte meanwhile.
 */
import { connect, type Socket } from 'node:net';
import { InstanceKeys } from '../../../common/catalog/instance-keys.js';
import { exponentialDelayMs } from '../../../common/lib/backoff.js';
import { memoizeWeak } from '../../../common/lib/collections/memoize.js';
import type { Cancel, Time } from '../../../common/lib/environment.js';
import { startRunningTimer } from '../../../common/lib/time/running-time.js';
import { systemTime } from '../../../common/lib/time/system-clock.js';
import { findResourceLimitHint } from '../../../common/model/error-classification.js';
import type { Instance } from '../../../common/model/instance.js';
import type { Discovery, InstanceSet } from '../../index.js';

const PROBE_TIMEOUT_MS = 5_000;
const PROBE_BACKOFF = { baseMs: 1_000, maxMs: 5_000 };
/** Databases may block a client after many connections without a request, as MySQL does after 100. */
const TUNNEL_PROBE_BACKOFF = { baseMs: 1_000, maxMs: 24 * 3_600_000 };

/** A socket, or an HTTP/2 session. */
export interface Connection {
  readonly destroyed: boolean;
  destroy(error: Error): void;
  once(event: 'close', listener: () => void): unknown;
}

export type SocketState = Pick<
  Socket,
  'bytesRead' | 'readableLength' | 'remoteAddress' | 'remotePort'
>;

export interface DeadPeerDetectorDeps {
  readonly time: Pick<Time, 'after'>;
  /** Opens a connection, and calls `onAlive` unless the result suggests that the host is down. */
  probe(host: string, port: number, onAlive: () => void): Cancel;
}

/** The open connections to one instance. */
interface Peer {
  readonly instance: Instance;
  readonly sockets: Map<Connection, SocketState>;
  readonly backoff: typeof PROBE_BACKOFF;
  /** Set while a probe runs or is scheduled. */
  cancelProbe?: Cancel | undefined;
}

const getKey = memoizeWeak(({ id, address, port }: Instance) => `${id} ${address} ${port}`);

export class DeadPeerDetector {
  readonly #deps: DeadPeerDetectorDeps;
  readonly #peers = new Map<string, Peer>();
  /** An instance without a session times out by its checks, and stays listed. */
  readonly #liveKeys = new InstanceKeys((it) =>
    it.suspect || it.checks?.some(({ status }) => status === 'critical') ? undefined : getKey(it),
  );

  constructor(discovery: Pick<Discovery, 'subscribe'>, deps: DeadPeerDetectorDeps) {
    this.#deps = deps;
    discovery.subscribe((instanceSet) => this.#onInstanceSet(instanceSet));
  }

  /**
   * Monitors an established connection until it closes. A second call for it has no effect.
   * `isTunnel`: its protocol is unknown.
   */
  track(instance: Instance, connection: Connection, socket: SocketState, isTunnel = false): void {
    const backoff = isTunnel ? TUNNEL_PROBE_BACKOFF : PROBE_BACKOFF;
    const key = getKey(instance);
    const peer: Peer = this.#peers.get(key) ?? { instance, backoff, sockets: new Map() };
    if (peer.sockets.has(connection) || connection.destroyed) return;
    this.#peers.set(key, peer);
    peer.sockets.set(connection, socket);
    connection.once('close', () => {
      peer.sockets.delete(connection);
      if (peer.sockets.size === 0 && this.#peers.get(key) === peer) this.#forget(key);
    });
    this.#reconcile(key, peer);
  }

  #onInstanceSet({ instances, changes = [], state }: InstanceSet): void {
    if (state === 'CLOSED') return;
    this.#liveKeys.update(instances);
    for (const change of changes)
      if (
        change.type === 'leave' &&
        (change.reason === 'closed' || change.reason === 'deregistered')
      )
        this.#forget(getKey(change.instance));
    for (const [key, peer] of this.#peers) this.#reconcile(key, peer);
  }

  #forget(key: string): void {
    this.#peers.get(key)?.cancelProbe?.();
    this.#peers.delete(key);
  }

  #reconcile(key: string, peer: Peer): void {
    if (this.#liveKeys.has(key)) {
      peer.cancelProbe?.();
      peer.cancelProbe = undefined;
      // The delay lets the pools close their idle connections, which need no probe.
    } else peer.cancelProbe ??= this.#deps.time.after(0, () => this.#probe(peer, 0));
  }

  #probe(peer: Peer, count: number): void {
    const { time, probe } = this.#deps;
    const [[, socket] = []] = listOpenSockets(peer);
    const { remoteAddress, remotePort } = socket ?? {};
    const bytesRead = countBytesRead(peer);
    const scheduleNext = (): void => {
      peer.cancelProbe?.();
      const delayMs = exponentialDelayMs(peer.backoff, count);
      peer.cancelProbe = time.after(delayMs, () => this.#probe(peer, count + 1));
    };
    if (remoteAddress === undefined || remotePort === undefined) return scheduleNext();
    const cancelConnect = probe(remoteAddress, remotePort, scheduleNext);
    const cancelTimer = startRunningTimer(time, PROBE_TIMEOUT_MS, () => {
      scheduleNext();
      const isSilent = [...countBytesRead(peer)].every(
        ([it, bytes]) => bytes === bytesRead.get(it),
      );
      if (isSilent) closeConnections(peer);
    });
    peer.cancelProbe = () => {
      cancelConnect();
      cancelTimer();
    };
  }
}

function listOpenSockets({ sockets }: Peer): [Connection, SocketState][] {
  return [...sockets].filter(([connection]) => !connection.destroyed);
}

function countBytesRead(peer: Peer): Map<Connection, number> {
  return new Map(listOpenSockets(peer).map(([connection, it]) => [connection, it.bytesRead]));
}

/**
 * The error has the code with which TCP would give up, so that the usual retry rules apply. undici
 * would take ECONNRESET for the end of a body without a length.
 */
function closeConnections(peer: Peer): void {
  const { service, id, url } = peer.instance;
  const text = `${service}/${id} timed out, and ${url} has been unreachable for ${PROBE_TIMEOUT_MS / 1_000} s: the request may have been processed`;
  // A slow reader may already have received its whole response.
  for (const [connection, socket] of listOpenSockets(peer))
    if (socket.readableLength === 0)
      connection.destroy(Object.assign(new Error(text), { code: 'ETIMEDOUT' }));
}

function probeTcp(host: string, port: number, onAlive: () => void): Cancel {
  const socket = connect({ host, port }, onAlive).unref();
  const onError = (error: NodeJS.ErrnoException): void => {
    const isRefused = error.code === 'ECONNREFUSED' || error.code === 'ECONNRESET';
    if (isRefused || findResourceLimitHint(error) !== undefined) onAlive();
  };
  socket.on('error', onError).on('error', () => {});
  return () => void socket.off('error', onError).destroy();
}

/** Returns the detector that all users of a view share. */
export const getDeadPeerDetector = memoizeWeak(
  (discovery: Discovery) => new DeadPeerDetector(discovery, { time: systemTime, probe: probeTcp }),
);
