/**
 * Manages a light client's connection as the SDK does (`client/core/member-connections.ts`). The
 * client keeps its connection to a silent member, and with it its place in that member's queues. It
 * dials one candidate at a time, and moves only if that connects while the member is still silent.
 */
import { services } from '../../../dist/common/rpc/service-definitions.js';
import { GrpcStream } from './grpc-stream.mjs';

/** The time after which a dial is slow, before jitter. It doubles with each failure. */
const DIAL_WAIT_MS = 2_000;
/** The delay after a failure, before jitter. It also doubles. */
const RETRY_DELAY_MS = 100;
const DOUBLINGS_MAX = 4;

export const addJitter = (ms) => ms * (1 + Math.random() / 2);

export class MemberDialer {
  #endpoints;
  #listener;
  #active;
  #candidate;
  #timer;
  #failures = 0;
  #isSeeking = false;

  /**
   * The listener gets `onConnect(stream, member)`, `onMessage(bytes)` and `onDisconnect()` for the
   * active connection, and `onLeave(stream)` for one that it must close after a move.
   */
  constructor(endpoints, listener) {
    this.#endpoints = endpoints;
    this.#listener = listener;
  }

  /** Dials a member, and leaves the current one. */
  connect(member) {
    this.#stopSeeking();
    this.#replaceActive(this.#dial(member));
    this.#schedule(() => this.seekCandidate(), DIAL_WAIT_MS);
  }

  /** Dials other members until one connects or the active one responds. */
  seekCandidate() {
    if (this.#isSeeking) return;
    this.#isSeeking = true;
    this.#dialCandidate();
  }

  resetBackoff() {
    this.#failures = 0;
  }

  #dialCandidate() {
    this.#candidate = this.#dial(this.#pickOtherMember());
    this.#schedule(() => this.#candidate.stream.close(), DIAL_WAIT_MS);
  }

  #dial(member) {
    const link = { member, isConnected: false };
    link.stream = new GrpcStream(this.#endpoints[member], services.Sessions.Stream.path, {
      onReady: () => this.#onReady(link),
      onMessage: (bytes) => {
        if (link !== this.#active) return;
        this.#stopSeeking();
        this.#listener.onMessage(bytes);
      },
      onClose: () => this.#onClose(link),
    });
    return link;
  }

  #onReady(link) {
    link.isConnected = true;
    if (link === this.#candidate) this.#promoteCandidate();
    this.#stopSeeking();
    this.#listener.onConnect(link.stream, link.member);
  }

  #onClose(link) {
    link.isConnected = false;
    if (link === this.#candidate) {
      this.#candidate = undefined;
      this.#schedule(() => this.#dialCandidate(), RETRY_DELAY_MS);
    } else if (link !== this.#active) return;
    else if (this.#candidate !== undefined) {
      this.#promoteCandidate();
      this.#schedule(() => this.seekCandidate(), DIAL_WAIT_MS);
    } else {
      this.#listener.onDisconnect();
      const reconnect = () => this.connect(this.#pickOtherMember());
      if (this.#failures === 0) reconnect();
      else this.#schedule(reconnect, RETRY_DELAY_MS);
    }
    this.#failures++;
  }

  #promoteCandidate() {
    this.#replaceActive(this.#candidate);
    this.#candidate = undefined;
    this.#isSeeking = false;
  }

  #replaceActive(link) {
    if (this.#active?.isConnected) this.#listener.onLeave(this.#active.stream);
    else this.#active?.stream.close();
    this.#active = link;
    this.#listener.onDisconnect();
  }

  #stopSeeking() {
    clearTimeout(this.#timer);
    this.#candidate?.stream.close();
    this.#candidate = undefined;
    this.#isSeeking = false;
  }

  #schedule(action, baseMs) {
    clearTimeout(this.#timer);
    const delayMs = baseMs * 2 ** Math.min(this.#failures, DOUBLINGS_MAX);
    this.#timer = setTimeout(action, addJitter(delayMs));
  }

  #pickOtherMember() {
    const { length } = this.#endpoints;
    return (this.#active.member + 1 + Math.floor(Math.random() * (length - 1))) % length;
  }
}
