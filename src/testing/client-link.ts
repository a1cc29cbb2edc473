/**
 * The network link of one test client, which can be partitioned or cut. It wraps the client's real
 * channels. A partition holds everything in both directions, as TCP does, so the members see neither
 * heartbeats nor a closed connection.
 */

import type {
  Channel,
  ChannelFactory,
  ChannelStream,
  ConnectionWatcher,
  StreamHandler,
} from '../client/core/channel.js';
import { onAbort, withDeadline } from '../client/core/deadline.js';
import { abortedError, connectionLostError } from '../client/core/errors.js';
import { systemTime } from '../common/lib/time/system-clock.js';
import { RollcallError } from '../common/model/errors.js';

export class ClientLink {
  #state: 'up' | 'partitioned' | 'cut' = 'up';
  #held: (() => void)[] = [];
  readonly #channels = new Set<LinkChannel>();

  get isCut(): boolean {
    return this.#state === 'cut';
  }

  wrap(open: ChannelFactory): ChannelFactory {
    return (endpoint) => {
      const channel = new LinkChannel(open(endpoint), this, () => this.#channels.delete(channel));
      this.#channels.add(channel);
      return channel;
    };
  }

  /** Runs the transfer now, after the partition, or never. */
  carry(transfer: () => void): void {
    if (this.#state === 'up') transfer();
    else if (this.#state === 'partitioned') this.#held.push(transfer);
  }

  partition(): void {
    if (this.#state === 'up') this.#state = 'partitioned';
  }

  heal(): void {
    if (this.#state !== 'partitioned') return;
    // A held transfer may cause new ones, which must not overtake the others.
    while (this.#held.length > 0) for (const transfer of this.#held.splice(0)) transfer();
    this.#state = 'up';
  }

  /** Closes all connections for good, as the operating system does for a process that has died. */
  cut(): void {
    this.#state = 'cut';
    this.#held = [];
    for (const channel of [...this.#channels]) channel.fail();
  }
}

class LinkChannel implements Channel {
  isConnected = false;
  readonly #channel: Channel;
  readonly #link: ClientLink;
  readonly #onClosed: () => void;
  #watcher: ConnectionWatcher | undefined;
  #isClosed = false;

  constructor(channel: Channel, link: ClientLink, onClosed: () => void) {
    this.#channel = channel;
    this.#link = link;
    this.#onClosed = onClosed;
  }

  get endpoint(): string {
    return this.#channel.endpoint;
  }

  get isReached(): boolean {
    return this.#channel.isReached;
  }

  get clusterEpoch(): Channel['clusterEpoch'] {
    return this.#channel.clusterEpoch;
  }

  connect(watcher: ConnectionWatcher): void {
    this.#watcher = watcher;
    if (this.#link.isCut) systemTime.defer(() => this.fail());
    const onConnected = (): void => {
      this.isConnected = true;
      watcher.onConnected();
    };
    this.#whileOpen(() =>
      this.#channel.connect({
        onConnected: () => this.#whileOpen(onConnected),
        onFailed: (error) => this.#whileOpen(() => this.#reportFailure(error)),
      }),
    );
  }

  open(handler: StreamHandler, epoch: string): ChannelStream {
    let stream: ChannelStream | undefined;
    let isClosed = false;
    const deliver = (call: () => void): void => this.#whileOpen(() => isClosed || call());
    const linkHandler: StreamHandler = {
      onFrame: (frame) => deliver(() => handler.onFrame(frame)),
      onTransfer: (ageMs) => deliver(() => handler.onTransfer(ageMs)),
      onDrain: () => deliver(() => handler.onDrain()),
      onEnd: (error) => deliver(() => handler.onEnd(error)),
    };
    this.#whileOpen(() => {
      stream = this.#channel.open(linkHandler, epoch);
    });
    return {
      send: (frame) => {
        let canSend = true;
        this.#link.carry(() => {
          canSend = stream?.send(frame) ?? true;
        });
        return canSend;
      },
      close: () => {
        isClosed = true;
        this.#link.carry(() => stream?.close());
      },
    };
  }

  readonly callUnary: Channel['callUnary'] = (method, request, options) => {
    const { timeoutMs, signal } = options;
    let outcome: 'not-applied' | 'unknown' = 'not-applied';
    const createError = (): RollcallError =>
      signal?.aborted === true
        ? abortedError(signal, outcome)
        : new RollcallError('TIMEOUT', `request timed out after ${timeoutMs} ms`, { outcome });
    return withDeadline(
      { time: systemTime, timeoutMs, signal },
      (deadline) =>
        new Promise((resolve, reject) => {
          if (deadline.aborted) return reject(createError());
          if (this.#link.isCut) return reject(this.#createCutError());
          onAbort(deadline, () => reject(createError()));
          this.#link.carry(() => {
            if (deadline.aborted) return;
            outcome = 'unknown';
            const response = this.#channel.callUnary(method, request, options);
            const deliver = (): void => this.#link.carry(() => resolve(response));
            response.then(deliver, deliver);
          });
        }),
    );
  };

  close(): void {
    this.#isClosed = true;
    this.isConnected = false;
    const close = (): void => {
      this.#channel.close();
      this.#onClosed();
    };
    if (this.#link.isCut) close();
    else this.#link.carry(close);
  }

  fail(): void {
    this.#channel.close();
    if (!this.#isClosed) this.#reportFailure(this.#createCutError());
  }

  #reportFailure(error: RollcallError): void {
    const watcher = this.#watcher;
    this.#watcher = undefined;
    this.isConnected = false;
    watcher?.onFailed(error);
  }

  #createCutError(): RollcallError {
    return connectionLostError(this.endpoint, 'is unreachable, because the client has crashed');
  }

  #whileOpen(transfer: () => void): void {
    this.#link.carry(() => this.#isClosed || transfer());
  }
}
