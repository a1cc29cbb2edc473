/**
 * A simulated connection between a client process and one boot of a member: carries data in both
 * directions and models how connections end. If a process dies, the peer sees the connection close.
 * If a machine loses power, the peer finds out only by keepalive, or never.
 */
import { COSTS } from '../../cpu.js';
import type { SimProcess } from '../../process.js';
import type { World } from '../../world.js';
import type { MemberListener, MemberSide } from './listener.js';
import { Pipe } from './pipe.js';
import type { Route } from './route.js';

/** Size of a control packet such as settings, ping or close. */
const SMALL_BYTES = 64;

/** Delay after which TCP retries an unanswered connection attempt. */
const SYN_RETRY_MS = 1_000;

/** How a connection ended, as its member's side sees it. */
export type LinkEnd = 'peer' | 'silence' | 'own';

export interface ClientEnd {
  connected(): void;
  /** Called once, when the client learns that the connection is closed. */
  lost(): void;
  /** Called when the network cuts the connection, before the client process knows about it. */
  cut(): void;
}

export interface LinkOptions<E extends MemberSide> {
  readonly world: World;
  readonly process: SimProcess;
  readonly peer: string;
  readonly getToken?: (() => string | undefined) | undefined;
  readonly out: Route;
  readonly back: Route;
  /**
   * Returns the current listener, `refused` if nothing listens on the port, or `dark` if the host
   * is powered off.
   */
  readonly listener: () => MemberListener<E> | 'refused' | 'dark';
  readonly end: ClientEnd;
}

export class Link<E extends MemberSide> {
  readonly peer: string;
  readonly #options: LinkOptions<E>;
  readonly #up: Pipe;
  readonly #down: Pipe;
  #listener: MemberListener<E> | undefined;
  #member: E | undefined;
  /** Packets that arrived before the member accepted the connection. Undefined once it has. */
  #unread: (() => void)[] | undefined = [];
  #isClientClosed = false;
  #isMemberClosed = false;
  #wasSynDropped = false;
  /** True if the client gave up its dial with a TCP reset, as the SDK does. */
  wasDialAborted = false;

  constructor(options: LinkOptions<E>) {
    const { world, out, back, process } = options;
    this.#options = options;
    this.peer = options.peer;
    this.#up = new Pipe({ world, route: out, deliver: (task) => this.#reachMember(task) });
    this.#down = new Pipe({ world, route: back, deliver: (task) => process.run(task) });
    this.#up.send(SMALL_BYTES, () => undefined);
  }

  // ---- The client's side ----

  get token(): string | undefined {
    return this.#options.getToken?.();
  }

  toMember(bytes: number, task: (member: E) => void, onSent?: () => void): void {
    if (this.#isClientClosed) return;
    const arrive = () => {
      if (!this.#isMemberClosed && this.#member !== undefined) task(this.#member);
    };
    this.#up.send(SMALL_BYTES + bytes, arrive, onSent);
  }

  pingMember(): () => boolean {
    let isAcked = false;
    const onAck = () => {
      isAcked = true;
    };
    this.toMember(0, () => this.toClient(0, onAck));
    return () => isAcked;
  }

  /** Sends a TCP keepalive probe. A host that has rebooted responds with a reset. */
  probeHost(): void {
    if (this.#listener?.isDead === true) this.toMember(0, () => undefined);
  }

  /** Number of packets queued at the client. */
  get unsent(): number {
    return this.#up.queuedCount;
  }

  /**
   * Closes the client's side, gracefully or because its process exited. The member is notified
   * unless the route is blocked.
   */
  closeByClient(): void {
    if (this.#isClientClosed) return;
    this.#up.send(SMALL_BYTES, () => this.#endMember('peer'));
    this.#isClientClosed = true;
  }

  /** Simulates the loss of the client's machine. The member is not notified. */
  vanish(): void {
    this.#isClientClosed = true;
  }

  // ---- The member's side ----

  toClient(bytes: number, task: () => void, onSent?: () => void): void {
    if (this.#isMemberClosed) return;
    this.#listener?.process.charge(COSTS.message);
    const arrive = () => {
      if (!this.#isClientClosed) task();
    };
    this.#down.send(SMALL_BYTES + bytes, arrive, onSent);
  }

  /** Closes the member's side. The cause is `silence` if a keepalive ping timed out. */
  closeByMember(cause: 'silence' | 'own'): void {
    this.#down.send(SMALL_BYTES, () => this.#endClient());
    this.#endMember(cause);
  }

  /**
   * Sends a keepalive ping to the client. The returned function reports whether it was
   * acknowledged.
   */
  pingClient(): () => boolean {
    let isAcked = false;
    const onAck = () => {
      isAcked = true;
    };
    this.toClient(0, () => this.toMember(0, onAck));
    return () => isAcked;
  }

  /**
   * Handles the member's death. If its process was killed, the OS closes the connection; after a
   * power loss, the client is not notified.
   */
  memberDied(cause: 'kill' | 'power'): void {
    if (cause === 'kill') this.#down.send(SMALL_BYTES, () => this.#endClient());
    this.#isMemberClosed = true;
    this.#member = undefined;
  }

  // ---- The network between them ----

  /**
   * Simulates a connection reset by the network: both sides are notified, and data in flight is
   * lost.
   */
  reset(): void {
    const { world, process, out, back } = this.#options;
    this.#options.end.cut();
    this.#up.cut();
    this.#down.cut();
    world.schedule(back.delayMs(), () => process.run(() => this.#endClient()));
    const memberListener = this.#listener;
    if (memberListener === undefined) return;
    world.schedule(out.delayMs(), () => memberListener.process.run(() => this.#endMember('peer')));
  }

  /** True once the connection is in a listener's accept queue. */
  get isReached(): boolean {
    return this.#listener !== undefined;
  }

  get isClosed(): boolean {
    return this.#isClientClosed || this.#isMemberClosed;
  }

  /**
   * Delivers a packet to the member. The first packet selects the current listener, and later
   * packets go to that same listener.
   */
  #reachMember(task: () => void): void {
    const memberListener = this.#listener ?? this.#connect();
    if (memberListener === undefined) return;
    if (memberListener.isDead) return this.#refuseConnection();
    memberListener.process.run(() => {
      if (this.#unread !== undefined) return void this.#unread.push(task);
      memberListener.process.charge(COSTS.message);
      task();
    });
  }

  #connect(): MemberListener<E> | undefined {
    // A client that gives up before TCP has connected sends nothing more.
    if (this.#wasSynDropped && this.#isClientClosed) return undefined;
    const memberListener = this.#options.listener();
    if (
      memberListener === 'dark' ||
      (memberListener !== 'refused' && memberListener.isBacklogFull)
    ) {
      this.#wasSynDropped = true;
      // Retry until the host responds, as TCP does.
      this.#options.world.schedule(SYN_RETRY_MS, () => {
        if (!this.#isClientClosed) this.#up.send(SMALL_BYTES, () => undefined);
      });
      return undefined;
    }
    if (memberListener === 'refused') {
      this.#refuseConnection();
      return undefined;
    }
    this.#listener = memberListener;
    memberListener.accept(this, (member) => this.#onAccepted(member));
    return memberListener;
  }

  #onAccepted(member: E): void {
    const unread = this.#unread!;
    this.#unread = undefined;
    this.#member = member;
    this.toClient(0, () => this.#options.end.connected());
    for (const task of unread) task();
  }

  /** Refuses a packet that no listener accepts. A powered-off host sends no reset. */
  #refuseConnection(): void {
    const { world, process, back, listener } = this.#options;
    if (listener() === 'dark') return;
    world.schedule(back.delayMs(), () => process.run(() => this.#endClient()));
  }

  #endMember(cause: LinkEnd): void {
    if (this.#isMemberClosed) return;
    this.#isMemberClosed = true;
    const member = this.#member;
    this.#member = undefined;
    member?.ended(cause);
  }

  #endClient(): void {
    if (this.#isClientClosed) return;
    this.#isClientClosed = true;
    this.#options.end.lost();
  }
}
