/**
 * Workload of a server that registers itself, updates its state and weight, drains and deregisters.
 * It tolerates other servers taking over its ID.
 */
import type { Registration } from '../../../../src/client/index.js';
import type { Machine } from './machine.js';
import { told, type Work } from './program.js';

const IDS = ['a', 'b', 'c'];
export const SERVICE = 'sdk';

export class RollServer implements Work {
  readonly #machine: Machine;
  readonly #id: string;
  readonly #port: number;
  readonly #terms: { readonly sessionTimeoutMs: number; readonly graceMs: number };
  #registration: Registration | undefined;
  #isBusy = false;

  constructor(machine: Machine) {
    const { random } = machine;
    this.#machine = machine;
    this.#id = random.pick(IDS);
    this.#port = 8_000 + random.below(4);
    this.#terms = {
      sessionTimeoutMs: random.pick([2_000, 3_000]),
      graceMs: random.pick([0, 300, 1_000]),
    };
    this.#join();
  }

  act(): void {
    const { random } = this.#machine;
    if (this.#isBusy) return;
    const registration = this.#registration;
    if (registration === undefined || registration.signal.aborted) {
      if (random.below(3) === 0) this.#join();
      return;
    }
    const chance = random.below(30);
    if (chance < 4) this.#do('set', () => registration.set({ weight: random.below(200) }, LIMIT));
    else if (chance < 6) this.#do('state', () => registration.setState('DRAINING', LIMIT));
    else if (chance < 8) this.#do('state', () => registration.setState('UP', LIMIT));
    else if (chance < 9) this.#do('drain', () => registration.drain({ waitMs: 50 }));
    else if (chance < 10) this.#do('close', () => registration.close());
  }

  drain(): void {}

  problems(): readonly string[] {
    const found = this.#isBusy ? ['still has a registration call pending at the end of the run'] : [];
    const registration = this.#registration;
    if (registration === undefined || registration.signal.aborted) return found;
    if (registration.state !== 'REGISTERED' && !this.#isDoubtPassing(registration))
      return [...found, `is ${registration.state} at the end of the run`];
    const { instance } = registration;
    const stat = this.#machine.nodeAt(`/services/${SERVICE}/${this.#id}`)?.stat;
    if (stat?.incarnation === instance.incarnation) return found;
    const text = `reports incarnation ${instance.incarnation} as registered, but the catalog has ${stat?.incarnation}`;
    return [...found, text];
  }

  /**
   * Returns whether the registration is only briefly SUSPENDED. With the shortest grace and the
   * longest tick, a touch can be acknowledged late enough to suspend the session for a moment. That
   * is a violation only if no touch has been acknowledged for longer.
   */
  #isDoubtPassing({ state }: Registration): boolean {
    const { sessions } = this.#machine;
    const vouchedAtMs = Math.max(...sessions.all.map((session) => session.vouchedAtMs));
    return state === 'SUSPENDED' && sessions.nowMs() - vouchedAtMs < ANSWERED_WITHIN_MS;
  }

  #join(): void {
    const { client, random } = this.#machine;
    const place = { port: this.#port, address: '10.0.0.1' };
    const takeover = random.below(5) === 0;
    const options = { id: this.#id, takeover, ...this.#terms, ...LIMIT };
    this.#do('register', async () => {
      const registration = await client.register(SERVICE, place, options);
      this.#registration = registration;
      const note = () => this.#machine.note(`left the roll as ${registration.state}`);
      registration.signal.addEventListener('abort', note, { once: true });
      return registration.revision;
    });
  }

  #do(what: string, act: () => Promise<unknown>): void {
    this.#isBusy = true;
    act()
      .then(() => this.#machine.note(`${what} done`), told(this.#machine, what))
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
const ANSWERED_WITHIN_MS = 600;
const LIMIT = { timeoutMs: 1_000 };
