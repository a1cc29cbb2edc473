/**
 * Workload that occasionally acquires locks and wins elections, uses the resource that they
 * protect, and then releases or loses them.
 */
import type { HeldLock, Leadership } from '../../../../src/client/index.js';
import type { Fence, Grant } from './fence.js';
import type { Machine } from './machine.js';
import { logSdkError, type Workload } from './program.js';

const LOCKS = ['/sdk/locks/one', '/sdk/locks/two'];
const ELECTION = '/sdk/election';

interface HeldGrant extends Grant {
  readonly path: string;
  readonly isElection: boolean;
  readonly held: HeldLock | Leadership;
  readonly untilMs: number;
}

export class LockUser implements Workload {
  readonly #machine: Machine;
  readonly #fence: Fence;
  readonly #mayPause: boolean;
  #heldGrant: HeldGrant | undefined;
  #isAcquiring = false;
  #isDraining = false;
  /** Number of releases in progress. */
  #pendingReleases = 0;

  constructor(machine: Machine, fence: Fence, mayPause: boolean) {
    this.#machine = machine;
    this.#mayPause = mayPause;
    this.#fence = fence;
    if (machine.random.below(2) === 0) this.#observe();
  }

  tick(): void {
    const { random, time } = this.#machine;
    const grant = this.#heldGrant;
    if (grant !== undefined) {
      if (time.nowMs() >= grant.untilMs || grant.signal.aborted) this.#release(grant);
      else this.#use(grant);
    } else if (!this.#isAcquiring && random.below(3) > 0) this.#startAcquire();
  }

  drain(): void {
    this.#isDraining = true;
    if (this.#heldGrant !== undefined) this.#release(this.#heldGrant);
  }

  getViolations(): readonly string[] {
    const violations: string[] = [];
    if (this.#isAcquiring) violations.push('is still waiting for a lock at the end of the run');
    if (this.#pendingReleases > 0)
      violations.push('is still releasing a lock at the end of the run');
    return violations;
  }

  #startAcquire(): void {
    const { random } = this.#machine;
    this.#isAcquiring = true;
    const timeoutMs = random.pick([0, 400, 1_000]);
    const isElection = random.below(3) === 0;
    const path = isElection ? ELECTION : random.pick(LOCKS);
    this.#acquire(path, isElection, timeoutMs)
      .catch(logSdkError(this.#machine, path))
      .finally(() => {
        this.#isAcquiring = false;
      });
  }

  async #acquire(path: string, isElection: boolean, timeoutMs: number): Promise<void> {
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
    const grant = { path, machine, history, token, signal, isElection, held, untilMs, record };
    if (!signal.aborted) this.#fence.recordGrant(path, grant);
    this.#heldGrant = grant;
    if (this.#isDraining) this.#release(grant);
  }

  #record(path: string, { token, signal }: Pick<Grant, 'token' | 'signal'>) {
    if (this.#mayPause) return undefined;
    const record = this.#machine.recorder.grant(path, [token]);
    signal.addEventListener('abort', () => record.lost(), { once: true });
    return record;
  }

  #use(grant: HeldGrant): void {
    const wasAccepted = this.#fence.use(grant.path, grant);
    this.#machine.note(`used ${grant.path} ${wasAccepted}`);
    if (grant.isElection && this.#machine.random.below(4) === 0)
      (grant.held as Leadership)
        .set(`${this.#machine.name} again`, { timeoutMs: 500 })
        .catch(ignoreErrorsAfterLoss(this.#machine, grant));
  }

  #release({ held, path, record }: HeldGrant): void {
    record?.released();
    this.#heldGrant = undefined;
    this.#pendingReleases++;
    const releasePromise = 'resign' in held ? held.resign() : held.release();
    releasePromise.catch(logSdkError(this.#machine, `releases ${path}`)).finally(() => {
      this.#pendingReleases--;
    });
  }

  /** Observes the election, and checks that an older leader is never seen after a newer one. */
  #observe(): void {
    const machine = this.#machine;
    let newestToken = 0;
    let { history } = machine;
    const observeLeaders = async (): Promise<void> => {
      for await (const leader of machine.client.election(ELECTION).observe()) {
        if (history !== machine.history) newestToken = 0;
        history = machine.history;
        const token = leader?.fencingToken ?? newestToken;
        machine.note(`sees ${token} lead`);
        if (token < newestToken)
          machine.reportViolation(
            `I19 observed a leader with token ${token} after one with token ${newestToken}`,
          );
        newestToken = Math.max(newestToken, token);
      }
    };
    observeLeaders().catch(logSdkError(machine, 'observe'));
  }
}

/**
 * Returns an error handler that ignores errors after leadership is lost, because a deposed leader
 * throws its signal's abort reason.
 */
function ignoreErrorsAfterLoss(machine: Machine, { signal }: HeldGrant): (error: unknown) => void {
  const logError = logSdkError(machine, 'set');
  return (error) => {
    if (!signal.aborted) logError(error);
  };
}
