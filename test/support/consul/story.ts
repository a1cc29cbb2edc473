/**
 * Runs a scenario of changes to a service, and records which Consul watchers failed to observe
 * them.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { figure, seconds, until } from '../drill.js';
import type { Follower } from './followers.js';

const LOOK_MS = 200;

export class Story {
  /** Failure messages, by watcher name. */
  readonly problems = new Map<string, string[]>();
  phase = 'at the start';
  readonly #followers: ReadonlyMap<string, Follower>;
  /** Ports of the healthy instances and of those that report themselves as unhealthy. */
  #well: readonly number[] = [];
  #ill: readonly number[] = [];

  constructor(followers: ReadonlyMap<string, Follower>) {
    this.#followers = followers;
  }

  /** Runs `action` and waits until every watcher shows the given ports. */
  async shows(
    phase: string,
    act: () => unknown,
    { well, ill = [] }: { readonly well: readonly number[]; readonly ill?: readonly number[] },
  ): Promise<void> {
    this.phase = phase;
    await act();
    [this.#well, this.#ill] = [well, ill];
    const begunMs = performance.now();
    await Promise.all([...this.#followers].map((each) => this.#see(...each, begunMs)));
  }

  /** Runs `action` and checks that every watcher keeps showing the same ports for `forMs`. */
  async stays(phase: string, act: () => unknown, forMs: number): Promise<void> {
    this.phase = phase;
    await act();
    const untilMs = performance.now() + forMs;
    while (performance.now() < untilMs) {
      for (const [name, follower] of this.#followers) {
        const [seen, wanted] = [await follower.ports(), this.#wantedBy(follower)];
        if (seen !== wanted) this.#note(name, `shows "${seen}" instead of "${wanted}"`);
      }
      await sleep(LOOK_MS);
    }
  }

  async #see(name: string, follower: Follower, begunMs: number): Promise<void> {
    const wanted = this.#wantedBy(follower);
    try {
      await until(async () => (await follower.ports()) === wanted, wanted);
      figure(`${name}, ${this.phase}`, seconds(performance.now() - begunMs));
    } catch {
      const seen = await follower.ports();
      const said = follower.program.complaints.slice(-1_000);
      this.#note(name, `shows "${seen}" instead of "${wanted}": ${said}`);
    }
  }

  #wantedBy({ showsCritical }: Follower): string {
    return [...this.#well, ...(showsCritical ? this.#ill : [])].map(String).sort().join();
  }

  #note(name: string, problem: string): void {
    const known = this.problems.get(name) ?? [];
    const said = `${this.phase}: ${problem}`;
    if (!known.includes(said)) this.problems.set(name, [...known, said]);
  }
}
