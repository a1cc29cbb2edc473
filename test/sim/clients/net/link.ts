/**
 * A simulated connection between a client process and one boot of a member: carries data in both
 * directions and models how connections end. If a process dies, the peer sees the connection close.
 * If a machine loses power, the peer finds out only by keepalive, or never.
 */
import type { SimProcess } from '../../process.js';
import type { World } from '../../world.js';
import type { MemberDoor, MemberSide } from './door.js';
import { Pipe } from './pipe.js';
import type { Way } from './way.js';

/** Size of a control packet such as settings, ping or close. */
const SMALL_BYTES = 64;

/** Delay after which TCP retries an unanswered connection attempt. */
const KNOCK_MS = 1_000;

/** How a connection ended, as its member's side sees it. */
export type LinkEnd = 'peer' | 'silence' | 'own';

export interface ClientEnd {
  connected(): void;
  /** Called once, when the client learns that the connection is closed. */
  lost(): void;
  /** Called when the network cuts the connection, before the client process knows about it. */
  cut(): void;
}

export interface LinkTerms<E extends MemberSide> {
  readonly world: World;
  readonly process: SimProcess;
  readonly peer: string;
  readonly out: Way;
  readonly back: Way;
  /**
   * Returns the current listener, `refused` if nothing listens on the port, or `dark` if the host
   * is powered off.
   */
  readonly listener: () => MemberDoor<E> | 'refused' | 'dark';
  readonly end: ClientEnd;
}

export class Link<E extends MemberSide> {
  readonly peer: string;
  readonly #terms: LinkTerms<E>;
  readonly #up: Pipe;
  readonly #down: Pipe;
  #door: MemberDoor<E> | undefined;
  #member: E | undefined;
  #isClientOver = false;
  #isMemberOver = false;

  constructor(terms: LinkTerms<E>) {
    const { world, out, back, process } = terms;
    this.#terms = terms;
    this.peer = terms.peer;
    this.#up = new Pipe({ world, way: out, deliver: (task) => this.#reachMember(task) });
    this.#down = new Pipe({ world, way: back, deliver: (task) => process.run(task) });
    this.#up.send(SMALL_BYTES, () => undefined);
  }

  // ---- The client's side ----

  toMember(bytes: number, task: (member: E) => void, taken?: () => void): void {
    if (this.#isClientOver) return;
    const arrive = () => {
      if (!this.#isMemberOver && this.#member !== undefined) task(this.#member);
    };
    this.#up.send(SMALL_BYTES + bytes, arrive, taken);
  }

  pingMember(): () => boolean {
    let isAnswered = false;
    const answered = () => {
      isAnswered = true;
    };
    this.toMember(0, () => this.toClient(0, answered));
    return () => isAnswered;
  }

  /** Number of packets queued at the client. */
  get unsent(): number {
    return this.#up.waiting;
  }

  /**
   * Closes the client's side, gracefully or because its process exited. The member is notified
   * unless the route is blocked.
   */
  closeByClient(): void {
    if (this.#isClientOver) return;
    this.#up.send(SMALL_BYTES, () => this.#endMember('peer'));
    this.#isClientOver = true;
  }

  /** Simulates the loss of the client's machine. The member is not notified. */
  vanish(): void {
    this.#isClientOver = true;
  }

  // ---- The member's side ----

  toClient(bytes: number, task: () => void, taken?: () => void): void {
    if (this.#isMemberOver) return;
    const arrive = () => {
      if (!this.#isClientOver) task();
    };
    this.#down.send(SMALL_BYTES + bytes, arrive, taken);
  }

  /** Closes the member's side. The cause is `silence` if a keepalive ping timed out. */
  closeByMember(how: 'silence' | 'own'): void {
    this.#down.send(SMALL_BYTES, () => this.#endClient());
    this.#endMember(how);
  }

  /**
   * Sends a keepalive ping to the client. The returned function reports whether it was
   * acknowledged.
   */
  pingClient(): () => boolean {
    let isAnswered = false;
    const answered = () => {
      isAnswered = true;
    };
    this.toClient(0, () => this.toMember(0, answered));
    return () => isAnswered;
  }

  /**
   * Handles the member's death. If its process was killed, the OS closes the connection; after a
   * power loss, the client is not notified.
   */
  memberDied(how: 'kill' | 'power'): void {
    if (how === 'kill') this.#down.send(SMALL_BYTES, () => this.#endClient());
    this.#isMemberOver = true;
    this.#member = undefined;
  }

  // ---- The network between them ----

  /**
   * Simulates a connection reset by the network: both sides are notified, and data in flight is
   * lost.
   */
  reset(): void {
    const { world, process, out, back } = this.#terms;
    this.#terms.end.cut();
    this.#up.cut();
    this.#down.cut();
    world.schedule(back.delayMs(), () => process.run(() => this.#endClient()));
    const door = this.#door;
    if (door === undefined) return;
    world.schedule(out.delayMs(), () => door.process.run(() => this.#endMember('peer')));
  }

  get isOver(): boolean {
    return this.#isClientOver || this.#isMemberOver;
  }

  /**
   * Delivers a packet to the member. The first packet selects the current listener, and later
   * packets go to that same listener.
   */
  #reachMember(task: () => void): void {
    const door = this.#door ?? this.#knock();
    if (door === undefined) return;
    if (door.isDead) return this.#refuse();
    door.process.run(task);
  }

  #knock(): MemberDoor<E> | undefined {
    const door = this.#terms.listener();
    if (door === 'dark') {
      // Retry until the host responds, as TCP does.
      this.#terms.world.schedule(KNOCK_MS, () => {
        if (!this.#isClientOver) this.#up.send(SMALL_BYTES, () => undefined);
      });
      return undefined;
    }
    if (door === 'refused') {
      this.#refuse();
      return undefined;
    }
    this.#door = door;
    door.process.run(() => this.#accept(door));
    return door;
  }

  #accept(door: MemberDoor<E>): void {
    this.#member = door.accept(this);
    this.toClient(0, () => this.#terms.end.connected());
  }

  /** Refuses a packet that no listener accepts. A powered-off host sends no reset. */
  #refuse(): void {
    const { world, process, back, listener } = this.#terms;
    if (listener() === 'dark') return;
    world.schedule(back.delayMs(), () => process.run(() => this.#endClient()));
  }

  #endMember(how: LinkEnd): void {
    if (this.#isMemberOver) return;
    this.#isMemberOver = true;
    const member = this.#member;
    this.#member = undefined;
    member?.ended(how);
  }

  #endClient(): void {
    if (this.#isClientOver) return;
    this.#isClientOver = true;
    this.#terms.end.lost();
  }
}
