/**
 * A light client that sends the members what a registered SDK client sends, at a fraction of the
 * SDK's CPU time and memory. It has one connection and one session, and watches the node of each of
 * its instances. If its member fails, it attaches to another at once, resumes its watches and
 * resends its unanswered requests. It registers again only if the cluster ends its session.
 */
import { randomBytes } from 'node:crypto';
import { instancePath } from '../../../dist/common/codec/instance.js';
import { InstanceState } from '../../../dist/common/gen/index.js';
import {
  SESSION_GRACE_MS_DEFAULT,
  SESSION_TIMEOUT_MS_DEFAULT,
} from '../../../dist/common/model/limits.js';
import { codec } from '../../../dist/common/rpc/service-definitions.js';
import { addJitter, MemberDialer } from './member-dial.mjs';

const TOUCH_INTERVAL_MS = SESSION_TIMEOUT_MS_DEFAULT / 3;
/** The client looks for another member if a frame is this late. */
const SILENCE_MS = 1_100;
/** The same while a registration is pending. */
const CALL_SILENCE_MS = 450;
/** A frame that ends with `progress` or `stale` promises the next within this time. */
const QUIET_MS = 3_000;
/** The minimum delay before a rejected request is repeated. */
const RETRY_MS = 100;
const REQUEST_TIMEOUT_MS = 60_000;
const OPERATIONS_PER_FRAME = 500;

const [REQUEST, RESPONSE] = [codec('StreamRequest'), codec('StreamResponse')];

export class SessionClient {
  isAttached = false;
  /** Number of sessions that the cluster ended. */
  lostCount = 0;
  /** Number of times that an instance was no longer listed when it was registered again. */
  removedCount = 0;
  /** The index of the endpoint in use. */
  member;
  #dialer;
  #secret = randomBytes(16);
  #session;
  #stream;
  /** The timer of the next heartbeat or handshake. */
  #timer;
  #silenceTimer;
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
  /** The unacknowledged heartbeat. */
  #touch;
  /** The time at which the next frame is due, while a response is pending. */
  #dueAtMs;
  /** The longest recent delay of a frame. It halves with each frame. */
  #delayMs = 0;

  constructor(endpoints, member) {
    this.#dialer = new MemberDialer(endpoints, {
      onConnect: (stream, acceptingMember) => {
        this.#stream = stream;
        this.member = acceptingMember;
        this.#sendHandshake();
      },
      onMessage: (bytes) => this.#onFrame(RESPONSE.decode(bytes)),
      onDisconnect: () => {
        this.#stream = undefined;
        this.#detach();
      },
      onLeave: (stream) => {
        stream.send(REQUEST.encode({ leaving: true }));
        this.#attachListeners.push(() => stream.close());
      },
    });
    this.member = member;
  }

  /** Opens the session, or moves it to another member. Resolves when it is attached. */
  connect(member = this.member) {
    return new Promise((resolve) => {
      this.#attachListeners.push(resolve);
      this.#dialer.connect(member);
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

  #detach() {
    this.isAttached = false;
    this.#handshake = undefined;
    this.#touch = undefined;
    this.#dueAtMs = undefined;
    this.#queue = [];
    clearTimeout(this.#timer);
    clearTimeout(this.#silenceTimer);
  }

  #sendHandshake() {
    const [id, secret, session] = [++this.#lastId, this.#secret, this.#session];
    const timing = { timeoutMs: SESSION_TIMEOUT_MS_DEFAULT, graceMs: SESSION_GRACE_MS_DEFAULT };
    const body =
      session === undefined ? { open: { secret, ...timing } } : { attach: { session, secret } };
    this.#handshake = { id, sentAtMs: performance.now() };
    for (const [watchId, path] of this.#watches)
      this.#enqueue({ id: watchId, watch: { path, afterRevision: this.#revision } });
    this.#enqueue({ id, ...body });
  }

  /** Repeats the handshake and the unanswered requests in a new call to the same member. */
  #restartCall(delayMs) {
    this.#detach();
    this.#stream.send(REQUEST.encode({ leaving: true }));
    this.#stream.restart();
    this.#timer = setTimeout(() => this.#sendHandshake(), addJitter(Math.max(delayMs, RETRY_MS)));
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
    this.#restartCall(0);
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
    if (this.#dueAtMs === undefined) this.#expectFrame(0);
  }

  #expectFrame(dueInMs) {
    const dueAtMs = performance.now() + dueInMs;
    const isCallWaiting = this.isAttached && this.#writes.size > 0;
    const silenceMs = Math.max(isCallWaiting ? CALL_SILENCE_MS : SILENCE_MS, 2 * this.#delayMs);
    const check = () => this.#dueAtMs === dueAtMs && this.#dialer.seekCandidate();
    this.#dueAtMs = dueAtMs;
    // Read the sockets first, so that a pause of this process is not blamed on the member.
    this.#silenceTimer = setTimeout(() => setImmediate(check), dueInMs + silenceMs);
  }

  #onFrame({ items }) {
    const nowMs = performance.now();
    this.#delayMs = Math.max(this.#delayMs / 2, nowMs - (this.#dueAtMs ?? nowMs));
    this.#dueAtMs = undefined;
    clearTimeout(this.#silenceTimer);
    const handshake = this.#handshake;
    for (const { response, touched, bookmark, ended } of items) {
      if (response !== undefined) this.#onResponse(response);
      else if (touched !== undefined) this.#onTouchAcked(touched);
      else if (bookmark !== undefined) this.#revision = Math.max(this.#revision, bookmark);
      else if (ended !== undefined) this.#onSessionLost();
      if (this.#handshake !== handshake) return;
    }
    if (this.isSettled && this.#touch === undefined) return;
    const { progress, stale } = items.at(-1) ?? {};
    this.#expectFrame(progress || stale ? QUIET_MS : 0);
  }

  #onTouchAcked(number) {
    if (number === this.#touch?.number) this.#scheduleTouch(this.#touch.sentAtMs);
  }

  #scheduleTouch(lastSentAtMs) {
    const touch = () => {
      this.#touch = { number: ++this.#lastId, sentAtMs: performance.now() };
      this.#send([], this.#touch.number);
    };
    this.#touch = undefined;
    this.#timer = setTimeout(
      touch,
      Math.max(0, lastSentAtMs + TOUCH_INTERVAL_MS - performance.now()),
    );
  }

  #onResponse({ id, error, open, register }) {
    if (id === this.#handshake.id) return this.#onHandshake(error, open);
    const write = this.#writes.get(id);
    if (write === undefined) return;
    if (error?.retryable) return this.#restartCall(error.retryAfterMs);
    this.#writes.delete(id);
    if (error !== undefined) return write.reject(new Error(`${error.code}: ${error.message}`));
    this.#revision = Math.max(this.#revision, register.revision);
    write.resolve(register);
  }

  #onHandshake(error, open) {
    if (error?.code === 'SESSION_EXPIRED') return this.#onSessionLost();
    if (error !== undefined) return this.#restartCall(error.retryAfterMs);
    this.#session = open.session;
    this.isAttached = true;
    this.#dialer.resetBackoff();
    this.#scheduleTouch(this.#handshake.sentAtMs);
    for (const { operation } of this.#writes.values()) this.#enqueue(operation);
    for (const listener of this.#attachListeners.splice(0)) listener();
  }
}
