/**
 * Workload that occasionally acquires locks and wins elections, uses the resource that they
 * protect, and then releases or loses them.
 */
import type { HeldLock, Leadership } from '../../../../src/client/index.js';
import type { Fence, Grant } from './fence.js';
import type { Machine } from './machine.js';
import { told, type Work } from './program.js';

const LOCKS = ['/sdk/locks/one', '/sdk/locks/two'];
const ELECTION = '/sdk/election';

interface Holding extends Grant {
  readonly path: string;
  readonly isElection: boolean;
  readonly held: HeldLock | Leadership;
  readonly untilMs: number;
}

export class LockUser implements Work {
  readonly #machine: Machine;
  readonly #fence: Fence;
  readonly #standsStill: boolean;
  #holding: Holding | undefined;
  #isAsking = false;
  #isDraining = false;
  /** Number of releases in progress. */
  #leaving = 0;

  constructor(machine: Machine, fence: Fence, standsStill: boolean) {
    this.#machine = machine;
    this.#standsStill = standsStill;
    this.#fence = fence;
    if (machine.random.below(2) === 0) this.#observe();
  }

  act(): void {
    const { random, time } = this.#machine;
    const holding = this.#holding;
    if (holding !== undefined) {
      if (time.nowMs() >= holding.untilMs || holding.signal.aborted) this.#giveBack(holding);
      else this.#use(holding);
    } else if (!this.#isAsking && random.below(3) > 0) this.#ask();
  }

  drain(): void {
    this.#isDraining = true;
    if (this.#holding !== undefined) this.#giveBack(this.#holding);
  }

  problems(): readonly string[] {
    const found: string[] = [];
    if (this.#isAsking) found.push('is still waiting for a lock at the end of the run');
    if (this.#leaving > 0) found.push('is still releasing a lock at the end of the run');
    return found;
  }

  #ask(): void {
    const { random } = this.#machine;
    this.#isAsking = true;
    const timeoutMs = random.pick([0, 400, 1_000]);
    const isElection = random.below(3) === 0;
    const path = isElection ? ELECTION : random.pick(LOCKS);
    this.#asked(path, isElection, timeoutMs)
      .catch(told(this.#machine, path))
      .finally(() => {
        this.#isAsking = false;
      });
  }

  async #asked(path: string, isElection: boolean, timeoutMs: number): Promise<void> {
    const { client, name, random, time } = this.#machine;
    const held = isElection
      ? await client.election(path).campaign(name, { timeoutMs })
      : await client.lock(path).acquire({ timeoutMs });
    const { signal, fencingToken: token } = held;
    const machine = this.#machine;
    machine.note(`holds ${path} with ${token}`);
    const untilMs = time.nowMs() + random.below(1_500);
    // The lock may already be lost when the acquire resolves. In that case it does not count as a
    // grant.
    const record = signal.aborted ? undefined : this.#record(path, { token, signal });
    const { history } = machine;
    const holding = { path, machine, history, token, signal, isElection, held, untilMs, record };
    if (!signal.aborted) this.#fence.granted(path, holding);
    this.#holding = holding;
    if (this.#isDraining) this.#giveBack(holding);
  }

  #record(path: string, { token, signal }: Pick<Grant, 'token' | 'signal'>) {
    if (this.#standsStill) return undefined;
    const record = this.#machine.recorder.grant(path, [token]);
    signal.addEventListener('abort', () => record.lost(), { once: true });
    return record;
  }

  #use(holding: Holding): void {
    const wasTaken = this.#fence.use(holding.path, holding);
    this.#machine.note(`used ${holding.path} ${wasTaken}`);
    if (holding.isElection && this.#machine.random.below(4) === 0)
      (holding.held as Leadership)
        .set(`${this.#machine.name} again`, { timeoutMs: 500 })
        .catch(quietly(this.#machine, holding));
  }

  #giveBack({ held, path, record }: Holding): void {
    record?.released();
    this.#holding = undefined;
    this.#leaving++;
    const given = 'resign' in held ? held.resign() : held.release();
    given.catch(told(this.#machine, `gives back ${path}`)).finally(() => {
      this.#leaving--;
    });
  }

  /** Observes the election, and checks that an older leader is never seen after a newer one. */
  #observe(): void {
    const machine = this.#machine;
    let newest = 0;
    let { history } = machine;
    const seen = async (): Promise<void> => {
      for await (const leader of machine.client.election(ELECTION).observe()) {
        if (history !== machine.history) newest = 0;
        history = machine.history;
        const token = leader?.fencingToken ?? newest;
        machine.note(`sees ${token} lead`);
        if (token < newest) machine.problem(`I19 observed a leader with token ${token} after one with token ${newest}`);
        newest = Math.max(newest, token);
      }
    };
    seen().catch(told(machine, 'observe'));
  }
}

/**
 * Returns an error handler that ignores errors after leadership is lost, because a deposed leader
 * throws its signal's abort reason.
 */
function quietly(machine: Machine, { signal }: Holding): (error: unknown) => void {
  const tell = told(machine, 'set');
  return (error) => {
    if (!signal.aborted) tell(error);
  };
}
