/**
 * Workload of a server that registers itself, updates its state and weight, drains and deregisters.
 * Other servers may take over its ID, and it must then register again once the ID is free.
 */
import type { Registration } from '../../../../src/client/index.js';
import type { Machine } from './machine.js';
import { logSdkError, type Workload } from './program.js';

const IDS = ['a', 'b', 'c'];
export const SERVICE = 'sdk';

export class RegisteringServer implements Workload {
  readonly #machine: Machine;
  readonly #id: string;
  readonly #port: number;
  readonly #sessionOptions: { readonly sessionTimeoutMs: number; readonly graceMs: number };
  #registration: Registration | undefined;
  #isBusy = false;
  /** When the catalog last had an instance with this ID. */
  #idInUseAtMs = 0;

  constructor(machine: Machine) {
    const { random } = machine;
    this.#machine = machine;
    this.#id = random.pick(IDS);
    this.#port = 8_000 + random.below(4);
    this.#sessionOptions = {
      sessionTimeoutMs: random.pick([2_000, 3_000, 3_000, 10_000]),
      graceMs: random.pick([0, 300, 1_000, 2_000]),
    };
    this.#register();
    machine.every(ID_POLL_MS, () => {
      if (machine.nodeAt(this.#path) !== undefined) this.#idInUseAtMs = machine.atMs;
    });
  }

  get #path(): string {
    return `/services/${SERVICE}/${this.#id}`;
  }

  tick(): void {
    const { random } = this.#machine;
    if (this.#isBusy) return;
    const registration = this.#registration;
    if (registration === undefined || registration.signal.aborted) {
      if (random.below(3) === 0) this.#register();
      return;
    }
    const dice = random.below(30);
    if (dice < 4)
      this.#runAction('set', () => registration.set({ weight: random.below(200) }, CALL_OPTIONS));
    else if (dice < 6)
      this.#runAction('state', () => registration.setState('DRAINING', CALL_OPTIONS));
    else if (dice < 8) this.#runAction('state', () => registration.setState('UP', CALL_OPTIONS));
    else if (dice < 9) this.#runAction('drain', () => registration.shutdown());
    else if (dice < 10) this.#runAction('close', () => registration.close());
  }

  drain(): void {}

  getViolations(): readonly string[] {
    const violations = this.#isBusy
      ? ['still has a registration call pending at the end of the run']
      : [];
    const registration = this.#registration;
    if (registration === undefined || registration.signal.aborted) return violations;
    if (registration.state === 'REPLACED' && this.#mayAwaitId(registration)) return violations;
    if (registration.state !== 'REGISTERED' && !this.#isBrieflySuspended(registration))
      return [...violations, `is ${registration.state} at the end of the run`];
    const { instance } = registration;
    const stat = this.#machine.nodeAt(this.#path)?.stat;
    if (stat?.incarnation === instance.incarnation) return violations;
    const text = `reports incarnation ${instance.incarnation} as registered, but the catalog has ${stat?.incarnation}`;
    return [...violations, text];
  }

  /** Returns whether another registration has the ID, or had it until the last retry. */
  #mayAwaitId({ instance }: Registration): boolean {
    if (this.#machine.nodeAt(this.#path)?.stat.incarnation === instance.incarnation) return false;
    const retryMs = this.#sessionOptions.sessionTimeoutMs / 3 + CALL_OPTIONS.timeoutMs;
    return this.#machine.ageMs(this.#idInUseAtMs) <= retryMs + ID_POLL_MS;
  }

  /**
   * Returns whether the registration is only briefly SUSPENDED. With the shortest grace and the
   * longest tick, a touch can be acknowledged late enough to suspend the session for a moment. That
   * is a violation only if no touch has been acknowledged for longer.
   */
  #isBrieflySuspended({ state }: Registration): boolean {
    const { sessions } = this.#machine;
    const lastAckedAtMs = Math.max(...sessions.all.map((session) => session.lastAckedSentMs));
    return state === 'SUSPENDED' && sessions.nowMs() - lastAckedAtMs < TOUCH_ROUND_TRIP_MS_MAX;
  }

  #register(): void {
    const { client, random } = this.#machine;
    const target = { port: this.#port, address: '10.0.0.1' };
    const takeover = random.below(5) === 0;
    const options = {
      id: this.#id,
      takeover,
      shutdownTimeoutMs: 0,
      ...this.#sessionOptions,
      ...CALL_OPTIONS,
    };
    this.#runAction('register', async () => {
      const registration = await client.register(SERVICE, target, options);
      this.#registration = registration;
      const note = () => this.#machine.note(`deregistered as ${registration.state}`);
      registration.signal.addEventListener('abort', note, { once: true });
      return registration.revision;
    });
  }

  #runAction(actionName: string, action: () => Promise<unknown>): void {
    this.#isBusy = true;
    action()
      .then(() => this.#machine.note(`${actionName} done`), logSdkError(this.#machine, actionName))
      .finally(() => {
        this.#isBusy = false;
      });
  }
}

/**
 * Maximum time between acknowledged touches in a healthy cluster. It covers the touch interval (a
 * third of a 300 ms grace), a 200 ms session tick each on the reporting member and the leader, the
 * network round trip, and clock drift.
 */
const TOUCH_ROUND_TRIP_MS_MAX = 600;
const ID_POLL_MS = 100;
const CALL_OPTIONS = { timeoutMs: 1_000 };
