/**
 * Runs a scenario of changes to a service, and records which Consul watchers failed to observe
 * them.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { formatSeconds, recordMeasurement, until } from '../fault-injection/drill.js';
import type { ConsulWatcher } from './watchers.js';

const POLL_MS = 200;

export class WatcherScenario {
  /** Failure messages, by watcher name. */
  readonly failures = new Map<string, string[]>();
  phase = 'at the start';
  readonly #watchers: ReadonlyMap<string, ConsulWatcher>;
  /** Ports of the healthy instances and of those that report themselves as unhealthy. */
  #healthyPorts: readonly number[] = [];
  #unhealthyPorts: readonly number[] = [];

  constructor(watchers: ReadonlyMap<string, ConsulWatcher>) {
    this.#watchers = watchers;
  }

  /** Runs `action` and waits until every watcher shows the given ports. */
  async expectChange(
    phase: string,
    action: () => unknown,
    {
      healthy,
      unhealthy = [],
    }: { readonly healthy: readonly number[]; readonly unhealthy?: readonly number[] },
  ): Promise<void> {
    this.phase = phase;
    await action();
    [this.#healthyPorts, this.#unhealthyPorts] = [healthy, unhealthy];
    const startedMs = performance.now();
    await Promise.all(
      [...this.#watchers].map((entry) => this.#waitForWatcher(...entry, startedMs)),
    );
  }

  /** Runs `action` and checks that every watcher keeps showing the same ports for `forMs`. */
  async expectUnchanged(phase: string, action: () => unknown, forMs: number): Promise<void> {
    this.phase = phase;
    await action();
    const untilMs = performance.now() + forMs;
    while (performance.now() < untilMs) {
      for (const [name, watcher] of this.#watchers) {
        const [actual, expected] = [await watcher.ports(), this.#expectedPorts(watcher)];
        if (actual !== expected)
          this.#recordFailure(name, `shows "${actual}" instead of "${expected}"`);
      }
      await sleep(POLL_MS);
    }
  }

  async #waitForWatcher(name: string, watcher: ConsulWatcher, startedMs: number): Promise<void> {
    const expected = this.#expectedPorts(watcher);
    try {
      await until(async () => (await watcher.ports()) === expected, expected);
      recordMeasurement(`${name}, ${this.phase}`, formatSeconds(performance.now() - startedMs));
    } catch {
      const actual = await watcher.ports();
      const stderr = watcher.program.stderr.slice(-1_000);
      this.#recordFailure(name, `shows "${actual}" instead of "${expected}": ${stderr}`);
    }
  }

  #expectedPorts({ includesCritical }: ConsulWatcher): string {
    return [...this.#healthyPorts, ...(includesCritical ? this.#unhealthyPorts : [])]
      .map(String)
      .sort()
      .join();
  }

  #recordFailure(name: string, failure: string): void {
    const recorded = this.failures.get(name) ?? [];
    const message = `${this.phase}: ${failure}`;
    if (!recorded.includes(message)) this.failures.set(name, [...recorded, message]);
  }
}
