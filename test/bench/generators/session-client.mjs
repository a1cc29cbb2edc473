/**
 * A light client that sends the members what a registered SDK client sends, at a fraction of the
 * SDK's CPU time and memory. It has one connection and one session, and watches the node of each of
 * its instances. If its member fails, it attaches to another at once, resumes its watches and
 * resends its unanswered requests. It does not register again after it has lost its session.
 */
import { randomBytes } from 'node:crypto';
import { instancePath } from '../../../dist/codec/instance.js';
import { InstanceState } from '../../../dist/gen/index.js';
import {
  SESSION_GRACE_MS_DEFAULT,
  SESSION_TIMEOUT_MS_DEFAULT,
} from '../../../dist/model/limits.js';
import { codec, services } from '../../../dist/rpc/service-definitions.js';
import { GrpcStream } from './grpc-stream.mjs';

const TOUCH_INTERVAL_MS = SESSION_TIMEOUT_MS_DEFAULT / 3;
/** The interval at which an unacknowledged heartbeat is repeated. */
const TOUCH_RETRY_MS = SESSION_GRACE_MS_DEFAULT / 3;
/** The client leaves a member that sends nothing for this long while a response is pending. */
const SILENCE_MS_MAX = 2_000;
/** Like the SDK, it waits longer if it has just left another member for the same reason. */
const REPEATED_SILENCE_MS_MAX = 4_000;
const REQUEST_TIMEOUT_MS = 60_000;
const RECONNECT_JITTER_MS = 200;
const RECONNECT_WINDOW_MS = 10_000;
const STANDBY_JITTER_MS = 10_000;
const OPERATIONS_PER_FRAME = 500;

const [REQUEST, RESPONSE] = [codec('StreamRequest'), codec('StreamResponse')];

export class SessionClient {
  isAttached = false;
  /** True if the cluster ended the session, or if no heartbeat was acknowledged in its timeout. */
  isLost = false;
  /** The index of the endpoint in use. */
  member;
  #endpoints;
  #secret = randomBytes(16);
  #session;
  #stream;
  #timer;
  #lastId = 0;
  #lastSeq = 0;
  #revision = 0;
  /** Unanswered writes by request ID, in the order of their sequence numbers. */
  #writes = new Map();
  /** The watched paths by request ID. */
  #watches = new Map();
  #queue = [];
  #handshake;
  #attachListeners = [];
  /** Send times of the unacknowledged heartbeats, by number. */
  #touches = new Map();
  #confirmedAtMs;
  #silenceMs = 0;
  #silenceLimitMs = SILENCE_MS_MAX;

  constructor(endpoints, member) {
    this.#endpoints = endpoints;
    this.member = member;
  }

  /** Opens the session, or moves it to another member. Resolves when it is attached or lost. */
  connect(member = this.member) {
    return new Promise((resolve) => {
      this.#attachListeners.push(resolve);
      this.#dial(member);
    });
  }

  /** Registers an instance, and then watches its node. */
  async register(instance) {
    const defaults = { protocol: 'http', state: InstanceState.UP, registeredAt: Date.now() };
    await this.#write({ register: { ...defaults, ...instance } });
    const [id, path] = [++this.#lastId, instancePath(instance.service, instance.id)];
    this.#watches.set(id, path);
    if (this.isAttached) this.#enqueue({ id, watch: { path, snapshot: true } });
  }

  #write(body) {
    const id = ++this.#lastId;
    const operation = { id, seq: ++this.#lastSeq, timeoutMs: REQUEST_TIMEOUT_MS, ...body };
    return new Promise((resolve, reject) => {
      if (this.isLost) return reject(new Error('the session was lost'));
      this.#writes.set(id, { operation, resolve, reject });
      if (this.isAttached) this.#enqueue(operation);
    });
  }

  #dial(member) {
    const previous = this.#stream;
    const stream = new GrpcStream(this.#endpoints[member], services.Sessions.Stream.path, {
      onMessage: (bytes) => stream === this.#stream && this.#onFrame(RESPONSE.decode(bytes)),
      onClose: () => stream === this.#stream && this.#failOver(),
    });
    // Closing a working connection before the attach would start the grace period.
    if (previous !== undefined) this.#attachListeners.push(() => previous.close());
    this.#stream = stream;
    this.member = member;
    this.isAttached = false;
    this.#silenceMs = 0;
    this.#touches.clear();
    this.#queue = [];
    this.#sendHandshake();
    this.#scheduleCheck(TOUCH_RETRY_MS);
  }

  #sendHandshake() {
    const [id, secret, session] = [++this.#lastId, this.#secret, this.#session];
    const timing = { timeoutMs: SESSION_TIMEOUT_MS_DEFAULT, graceMs: SESSION_GRACE_MS_DEFAULT };
    const body =
      session === undefined ? { open: { secret, ...timing } } : { attach: { session, secret } };
    this.#handshake = { id, sentAtMs: performance.now() };
    this.#enqueue({ id, ...body });
  }

  /** Moves to another member: at once if the session was attached, and otherwise after a delay. */
  #failOver() {
    const member = this.#pickOtherMember();
    const standbyDelayMs = RECONNECT_WINDOW_MS + Math.random() * STANDBY_JITTER_MS;
    if (this.isAttached) setTimeout(() => this.#dialStandby(), standbyDelayMs);
    const delayMs = this.isAttached ? 0 : Math.random() * RECONNECT_JITTER_MS;
    this.#disconnect();
    if (this.#hasExpired()) return this.#markLost();
    this.#timer = setTimeout(() => this.#dial(member), delayMs);
  }

  #pickOtherMember() {
    const { length } = this.#endpoints;
    return (this.member + 1 + Math.floor(Math.random() * (length - 1))) % length;
  }

  /** Makes the connection and the Status call with which the SDK opens a standby after a failover. */
  #dialStandby() {
    const address = this.#endpoints[this.#pickOtherMember()];
    const listener = { onMessage: () => {}, onClose: () => {} };
    new GrpcStream(address, services.Cluster.Status.path, listener).sendLast(Buffer.alloc(0));
  }

  #disconnect() {
    this.#stream?.close();
    this.#stream = undefined;
    this.isAttached = false;
    clearTimeout(this.#timer);
  }

  #markLost() {
    this.isLost = true;
    this.#disconnect();
    for (const { reject } of this.#writes.values()) reject(new Error('the session was lost'));
    for (const listener of this.#attachListeners.splice(0)) listener();
  }

  #hasExpired() {
    return performance.now() - this.#confirmedAtMs > SESSION_TIMEOUT_MS_DEFAULT;
  }

  #enqueue(operation) {
    if (this.#queue.push(operation) === 1) setImmediate(() => this.#flush());
  }

  #flush() {
    while (this.#queue.length > 0) this.#send(this.#queue.splice(0, OPERATIONS_PER_FRAME), 0);
  }

  #send(operations, touch) {
    const oldestSeq = this.#writes.values().next().value?.operation.seq ?? this.#lastSeq + 1;
    const ackedSeq = this.isAttached ? oldestSeq : 0;
    this.#stream?.send(REQUEST.encode({ operations, ackedSeq, touch, bookmarkOnTouch: true }));
  }

  #scheduleCheck(delayMs) {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#check(), delayMs);
  }

  /**
   * Sends a heartbeat, or leaves a silent member. Silence is counted in timer intervals, so that a
   * pause of this process is not blamed on the member.
   */
  #check() {
    if (this.#hasExpired()) return this.#markLost();
    const isWaiting = this.isAttached ? this.#touches.size > 0 : !this.#stream.isConnecting;
    if (isWaiting) this.#silenceMs += TOUCH_RETRY_MS;
    if (this.#silenceMs > this.#silenceLimitMs) {
      this.#silenceLimitMs = REPEATED_SILENCE_MS_MAX;
      return this.#failOver();
    }
    if (this.isAttached) {
      this.#touches.set(++this.#lastId, performance.now());
      this.#send([], this.#lastId);
    }
    this.#scheduleCheck(TOUCH_RETRY_MS);
  }

  #onFrame({ items }) {
    this.#silenceMs = 0;
    for (const { response, touched, bookmark, ended } of items) {
      if (response !== undefined) this.#onResponse(response);
      else if (touched !== undefined) this.#onTouchAcked(touched);
      else if (bookmark !== undefined) this.#revision = Math.max(this.#revision, bookmark);
      else if (ended !== undefined) this.#markLost();
      if (this.#stream === undefined) return;
    }
  }

  #onTouchAcked(touch) {
    const sentAtMs = this.#touches.get(touch);
    if (sentAtMs === undefined) return;
    for (const pending of this.#touches.keys()) if (pending <= touch) this.#touches.delete(pending);
    this.#confirm(sentAtMs);
  }

  #confirm(sentAtMs) {
    this.#confirmedAtMs = sentAtMs;
    if (this.#touches.size === 0)
      this.#scheduleCheck(Math.max(0, sentAtMs + TOUCH_INTERVAL_MS - performance.now()));
  }

  #onResponse({ id, error, open, register }) {
    if (id === this.#handshake.id) return this.#onHandshake(error, open);
    const write = this.#writes.get(id);
    if (write === undefined) return;
    if (error?.retryable) return this.#failOver();
    this.#writes.delete(id);
    if (error !== undefined) return write.reject(new Error(`${error.code}: ${error.message}`));
    this.#revision = Math.max(this.#revision, register.revision);
    write.resolve();
  }

  #onHandshake(error, open) {
    if (error?.code === 'SESSION_EXPIRED') return this.#markLost();
    if (error !== undefined) return this.#failOver();
    this.#session = open.session;
    this.isAttached = true;
    this.#silenceLimitMs = SILENCE_MS_MAX;
    this.#confirm(this.#handshake.sentAtMs);
    for (const { operation } of this.#writes.values()) this.#enqueue(operation);
    for (const [id, path] of this.#watches)
      this.#enqueue({ id, watch: { path, afterRevision: this.#revision } });
    for (const listener of this.#attachListeners.splice(0)) listener();
  }
}
