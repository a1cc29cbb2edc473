/** The drains of the ground truth: those that a command has acknowledged. */
import { type Host, type Server, type Service, TRAITS } from './servers.js';
import { PROPAGATION_MS, SETTLE_MS } from './timing.js';

/** A drain is `unknown` while it changes, and after a command that did not report its outcome. */
export type DrainState = 'drained' | 'undrained' | 'unknown';

export interface Drain {
  readonly state: DrainState;
  readonly isForced: boolean;
  /** When the command started and ended. */
  readonly startedAtMs: number;
  readonly endedAtMs: number;
  readonly forMs: number;
  /** Returns the effect on a service. Without an agent, a host's drain does not cover them all. */
  getCoverage(service: Service): DrainState;
}

export type DrainSubject = Server | Host;

const NO_DRAIN: Drain = {
  state: 'undrained',
  isForced: false,
  startedAtMs: Number.NEGATIVE_INFINITY,
  endedAtMs: Number.NEGATIVE_INFINITY,
  forMs: Number.POSITIVE_INFINITY,
  getCoverage: () => 'drained',
};

export class Drains {
  readonly #nowMs: () => number;
  readonly #drains = new Map<DrainSubject, Drain>();
  readonly #commands = new Set<{ readonly subject: DrainSubject; hasOverlapped: boolean }>();

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** Returns what the last command has reported. */
  get(subject: DrainSubject): Drain {
    return this.#drains.get(subject) ?? NO_DRAIN;
  }

  /** Returns the state that callers must follow by now. */
  getState(subject: DrainSubject): DrainState {
    const { state, startedAtMs, endedAtMs, forMs } = this.get(subject);
    const nowMs = this.#nowMs();
    if (this.isChanging(subject) || nowMs < endedAtMs + PROPAGATION_MS) return 'unknown';
    if (nowMs < startedAtMs + forMs) return state;
    return nowMs < endedAtMs + forMs + PROPAGATION_MS ? 'unknown' : 'undrained';
  }

  /** Combines the drain of a server with those of its host and of that host's predecessor. */
  getServerState(server: Server): DrainState {
    const states = [
      this.getState(server),
      this.#getHostState(server),
      this.#getInheritedState(server),
    ];
    if (states.includes('drained')) return 'drained';
    return states.includes('unknown') ? 'unknown' : 'undrained';
  }

  #getServiceState(host: Host, service: Service): DrainState {
    const state = this.getState(host);
    return state === 'drained' ? this.get(host).getCoverage(service) : state;
  }

  /** A successor's agent may end the drain of what a terminated machine has left registered. */
  #getHostState({ host, service }: Server): DrainState {
    const state = this.#getServiceState(host, service);
    return state === 'drained' && host.successor?.agentName !== undefined ? 'unknown' : state;
  }

  /** A new machine inherits a drain only if it is indistinguishable from a rebooted one. */
  #getInheritedState({ host, service, kind }: Server): DrainState {
    const { predecessor, agentName, launchedAtMs = 0 } = host;
    if (predecessor === undefined) return 'undrained';
    const state = this.#getServiceState(predecessor, service);
    if (this.get(predecessor).endedAtMs >= launchedAtMs) return 'unknown';
    if (state !== 'drained' || agentName === undefined) return state;
    if (predecessor.agentName === undefined)
      return TRAITS[kind].reporter === 'agent' ? 'undrained' : state;
    return this.#nowMs() < launchedAtMs + SETTLE_MS ? 'unknown' : 'undrained';
  }

  /** Returns whether neither the server nor its host has been drained since that time. */
  isUndrainedSince(server: Server, sinceMs: number): boolean {
    const { predecessor, launchedAtMs = 0 } = server.host;
    const isClean =
      this.#getInheritedState(server) === 'undrained' && sinceMs >= launchedAtMs + SETTLE_MS;
    const mayInherit = predecessor && (!isClean || Number.isFinite(this.get(predecessor).forMs));
    return [server, server.host, ...(mayInherit ? [predecessor] : [])].every((subject) => {
      const { state, endedAtMs, forMs } = this.get(subject);
      const undrainedAtMs = state === 'undrained' ? endedAtMs : endedAtMs + forMs;
      return !this.isChanging(subject) && undrainedAtMs <= sinceMs;
    });
  }

  /** True while callers may or may not follow some drain, because it has just begun or ended. */
  get isAnyChanging(): boolean {
    const isInTransition = ([subject, { state }]: [DrainSubject, Drain]) =>
      state !== 'unknown' && this.getState(subject) === 'unknown';
    return this.#commands.size > 0 || [...this.#drains].some(isInTransition);
  }

  isChanging(subject: DrainSubject): boolean {
    for (const command of this.#commands) if (command.subject === subject) return true;
    return false;
  }

  /**
   * Returns a function that records the command's result, which is undefined if it was refused.
   * That function returns false if another command for the subject has overlapped this one.
   */
  beginCommand(subject: DrainSubject): (result: Partial<Drain> | undefined) => boolean {
    const command = { subject, hasOverlapped: this.isChanging(subject) };
    for (const other of this.#commands) other.hasOverlapped ||= other.subject === subject;
    this.#commands.add(command);
    const startedAtMs = this.#nowMs();
    return (result) => {
      this.#commands.delete(command);
      if (result === undefined && !command.hasOverlapped) return true;
      const isKnown = !command.hasOverlapped && result?.state !== 'unknown';
      const fields = isKnown ? result : { state: 'unknown' as const };
      this.#drains.set(subject, { ...NO_DRAIN, ...fields, startedAtMs, endedAtMs: this.#nowMs() });
      return !command.hasOverlapped;
    };
  }

  /** Returns a function that returns to the drains of this moment, as a restore does. */
  backUp(): () => void {
    const saved = [...this.#drains];
    return () => {
      this.#drains.clear();
      for (const [subject, drain] of saved) this.#drains.set(subject, drain);
    };
  }
}
