/**
 * A light client that sends the members what a registered SDK client sends, at a fraction of the
 * SDK's CPU time and memory. It has one connection and one session, and watches the node of each of
 * its instances. If its member fails, it attaches to another at once, resumes its watches and
 * resends its unanswered requests. If it loses its session, it registers again in a new one.
 */
import { randomBytes } from 'node:crypto';
import { PROBE_REQUEST } from '../../../dist/client/core/operation.js';
import { instancePath } from '../../../dist/codec/instance.js';
import { InstanceState } from '../../../dist/gen/index.js';
import {
  SESSION_GRACE_MS_DEFAULT,
  SESSION_TIMEOUT_MS_DEFAULT,
} from '../../../dist/model/limits.js';
import { codec, services } from '../../../dist/rpc/service-definitions.js';
import { GrpcStream } from './grpc-stream.mjs';
import { dialMembers, pickOtherMember, RECONNECT_WINDOW_MS } from './member-dial.mjs';

const TOUCH_INTERVAL_MS = SESSION_TIMEOUT_MS_DEFAULT / 3;
/** The interval at which an unacknowledged heartbeat is repeated. */
const TOUCH_RETRY_MS = 3_000;
/** The client probes a member that leaves a heartbeat unacknowledged for one such interval. */
const CHECK_INTERVAL_MS = 500;
/** It probes at most this often. */
const PROBE_INTERVAL_MS = 1_000;
/** The client leaves a member that sends nothing for this long while a response is pending. */
const SILENCE_MS_MAX = 2_000;
/** Like the SDK, it waits longer if it has just left another member for the same reason. */
const REPEATED_SILENCE_MS_MAX = 4_000;
const REQUEST_TIMEOUT_MS = 60_000;
const STANDBY_JITTER_MS = 10_000;
const OPERATIONS_PER_FRAME = 500;

const [REQUEST, RESPONSE] = [codec('StreamRequest'), codec('StreamResponse')];

export class SessionClient {
  isAttached = false;
  /** Number of sessions that the cluster ended, or that had no acknowledgement in their timeout. */
  lostCount = 0;
  /** Number of times that an instance was no longer listed when it was registered again. */
  removedCount = 0;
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
  #instances = [];
  #queue = [];
  #handshake;
  #attachListeners = [];
  /** Send times of the unacknowledged heartbeats, by number. */
  #touches = new Map();
  #confirmedAtMs;
  #touchedAtMs = 0;
  #frameAtMs = 0;
  #isProbing = false;
  #silenceMs = 0;
  #silenceLimitMs = SILENCE_MS_MAX;

  constructor(endpoints, member) {
    this.#endpoints = endpoints;
    this.member = member;
  }

  /** Opens the session, or moves it to another member. Resolves when it is attached. */
  connect(member = this.member) {
    return new Promise((resolve) => {
      this.#attachListeners.push(resolve);
      this.#dial(member);
    });
  }

  /** True if the session is attached, and no registration is pending. */
  get isSettled() {
    return this.isAttached && this.#writes.size === 0;
  }

  /** Registers an instance, and then watches its node. */
  async register(instance) {
    await new Promise((resolve, reject) => this.#write({ instance, resolve, reject }));
    this.#instances.push(instance);
    const [id, path] = [++this.#lastId, instancePath(instance.service, instance.id)];
    this.#watches.set(id, path);
    if (this.isAttached) this.#enqueue({ id, watch: { path, snapshot: true } });
  }

  #write(write) {
    const id = ++this.#lastId;
    const register = { protocol: 'http', state: InstanceState.UP, registeredAt: Date.now() };
    const operation = { id, seq: ++this.#lastSeq, timeoutMs: REQUEST_TIMEOUT_MS };
    operation.register = { ...register, ...write.instance };
    this.#writes.set(id, { ...write, operation });
    if (this.isAttached) this.#enqueue(operation);
  }

  #dial(member) {
    const previous = this.#stream;
    // Closing a working connection before the attach would start the grace period.
    if (previous !== undefined) this.#attachListeners.push(() => previous.close());
    this.#stream = undefined;
    this.isAttached = false;
    clearTimeout(this.#timer);
    dialMembers(this.#endpoints, member, {
      onReady: (stream, acceptingMember) => {
        this.#stream = stream;
        this.member = acceptingMember;
        if (this.#hasExpired()) this.#replaceSession();
        this.#sendHandshake();
      },
      onMessage: (stream, bytes) =>
        stream === this.#stream && this.#onFrame(RESPONSE.decode(bytes)),
      onClose: (stream) => stream === this.#stream && this.#failOver(),
    });
  }

  #sendHandshake() {
    const [id, secret, session] = [++this.#lastId, this.#secret, this.#session];
    const timing = { timeoutMs: SESSION_TIMEOUT_MS_DEFAULT, graceMs: SESSION_GRACE_MS_DEFAULT };
    const body =
      session === undefined ? { open: { secret, ...timing } } : { attach: { session, secret } };
    this.#handshake = { id, sentAtMs: performance.now() };
    this.isAttached = false;
    this.#silenceMs = 0;
    this.#isProbing = false;
    this.#touches.clear();
    this.#queue = [];
    this.#enqueue({ id, ...body });
    this.#scheduleCheck(CHECK_INTERVAL_MS);
  }

  #failOver() {
    const standbyDelayMs = RECONNECT_WINDOW_MS + Math.random() * STANDBY_JITTER_MS;
    if (this.isAttached) setTimeout(() => this.#dialStandby(), standbyDelayMs);
    this.#stream.close();
    this.#stream = undefined;
    this.#dial(pickOtherMember(this.#endpoints, this.member));
  }

  /** Makes the connection and the Status call with which the SDK opens a standby after a failover. */
  #dialStandby() {
    const address = this.#endpoints[pickOtherMember(this.#endpoints, this.member)];
    const listener = { onMessage: () => {}, onClose: () => {} };
    new GrpcStream(address, services.Cluster.Status.path, listener).sendLast(Buffer.alloc(0));
  }

  /** Gives up the session. The next handshake opens another, which takes over the instances. */
  #replaceSession() {
    this.lostCount++;
    this.#session = undefined;
    this.#secret = randomBytes(16);
    this.#lastSeq = 0;
    this.isAttached = false;
    const firstWrites = [...this.#writes.values()].filter(({ isRepeat }) => !isRepeat);
    this.#writes.clear();
    const resolve = ({ tookOver }) => tookOver || this.removedCount++;
    const reject = () => this.removedCount++;
    for (const instance of this.#instances)
      this.#write({ instance, resolve, reject, isRepeat: true });
    for (const write of firstWrites) this.#write(write);
  }

  #onSessionLost() {
    this.#replaceSession();
    this.#stream.restart();
    this.#sendHandshake();
  }

  #hasExpired() {
    const ageMs = performance.now() - this.#confirmedAtMs;
    return this.#session !== undefined && ageMs > SESSION_TIMEOUT_MS_DEFAULT;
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
    if (this.#hasExpired()) return this.#onSessionLost();
    if (!this.isAttached || this.#isProbing) this.#silenceMs += CHECK_INTERVAL_MS;
    if (this.#silenceMs >= this.#silenceLimitMs) {
      this.#silenceLimitMs = REPEATED_SILENCE_MS_MAX;
      return this.#failOver();
    }
    if (this.isAttached) this.#touchOrProbe(performance.now());
    this.#scheduleCheck(CHECK_INTERVAL_MS);
  }

  #touchOrProbe(nowMs) {
    if (this.#touches.size === 0 || nowMs - this.#touchedAtMs >= TOUCH_RETRY_MS) {
      this.#touchedAtMs = nowMs;
      this.#touches.set(++this.#lastId, nowMs);
      this.#send([], this.#lastId);
    } else if (!this.#isProbing && nowMs - this.#frameAtMs >= PROBE_INTERVAL_MS) {
      this.#isProbing = true;
      this.#enqueue({ id: ++this.#lastId, ...PROBE_REQUEST });
    }
  }

  #onFrame({ items }) {
    this.#silenceMs = 0;
    this.#isProbing = false;
    this.#frameAtMs = performance.now();
    const handshake = this.#handshake;
    for (const { response, touched, bookmark, ended } of items) {
      if (response !== undefined) this.#onResponse(response);
      else if (touched !== undefined) this.#onTouchAcked(touched);
      else if (bookmark !== undefined) this.#revision = Math.max(this.#revision, bookmark);
      else if (ended !== undefined) this.#onSessionLost();
      if (this.#stream === undefined || this.#handshake !== handshake) return;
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
    write.resolve(register);
  }

  #onHandshake(error, open) {
    if (error?.code === 'SESSION_EXPIRED') return this.#onSessionLost();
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
