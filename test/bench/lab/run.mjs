/**
 * Runs one contender through one scenario: prepares the servers, starts the load, performs the
 * scenario's actions on schedule, and returns the raw records.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { nowMs } from './arrivals.mjs';
import { Caller } from './caller.mjs';
import { HOP } from './contenders/names.mjs';
import { Haproxy } from './haproxy.mjs';

/**
 * Time before the start in which the load ramps up to its full rate, while the JIT warms up and
 * connections open.
 */
const RAMP_UP_MS = 2_000;
/**
 * Fraction of the run that is excluded from the statistics, while the balancers' moving averages
 * settle.
 */
export const WARM_SHARE = 0.1;

/**
 * Runs one scenario. `world` holds the cluster, the fleet and a temporary directory. The fleet must
 * be healthy before the run, and is restored afterwards.
 */
export async function runOnce(world, { scenario, contender, rate, seconds }) {
  const { fleet } = world;
  await scenario.prepare?.({ fleet });
  const fixed = fleet.slots.filter(({ slot }) => fleet.running.includes(slot));
  const hop = contender === HOP ? await Haproxy.start(fixed) : undefined;
  const run = new Run({ ...world, hop, seconds }, scenario);
  try {
    const config = buildLoadConfig(world, { scenario, contender, rate, seconds, fixed, hop });
    return await run.go(config);
  } finally {
    await run.close();
    await hop?.close();
    await fleet.heal();
  }
}

function buildLoadConfig({ cluster, fleet, dir }, { scenario, seconds, hop, fixed, ...rest }) {
  const { contender, rate } = rest;
  return {
    contender,
    rate,
    fixed,
    slots: fleet.slots,
    running: fleet.running.length,
    endpoints: cluster.endpoints,
    hopPort: hop?.port,
    balancing: scenario.balancingFor?.(seconds),
    cacheDir: scenario.onlyDiscovery ? join(dir, `cache-${contender}`) : undefined,
  };
}

class Run {
  #world;
  #scenario;
  #config;
  #caller;
  #startMs;
  #records = [];
  #marks = {};

  constructor(world, scenario) {
    this.#world = world;
    this.#scenario = scenario;
  }

  async go(config) {
    this.#config = config;
    const caller = await Caller.open(config);
    this.#caller = caller;
    this.#startMs = nowMs() + RAMP_UP_MS;
    this.#config = { ...config, startMs: this.#startMs };
    caller.go(this.#startMs);
    await this.#runActions();
    await this.#sleepUntilFraction(1);
    this.#records.push(await this.#caller.stop());
    const { hop } = this.#world;
    if (hop !== undefined) this.#records.push({ attempts: hop.attemptsSince(this.#startMs) });
    return {
      seen: this.#records,
      marks: this.#marks,
      slots: config.fixed.map(({ slot }) => slot),
    };
  }

  async close() {
    await this.#caller?.end();
  }

  async #runActions() {
    const world = { ...this.#world, restartCaller: () => this.#restartCaller() };
    for (const { at, mark, act } of this.#scenario.acts) {
      await this.#sleepUntilFraction(at);
      // Mark a fault when its action starts, and the recovery when its action has completed.
      if (mark === 'started') this.#mark(mark);
      await act(world);
      if (mark === 'ended') this.#mark(mark);
      if (mark === 'started' && this.#scenario.addsServer) this.#mark('ended');
    }
  }

  #mark(name) {
    this.#marks[name] = nowMs() - this.#startMs;
  }

  /**
   * Replaces the load process. The new one is ready before the old one stops, so that the scenario
   * tests its startup rather than a gap in the load.
   */
  async #restartCaller() {
    const next = await Caller.open(this.#config);
    const previous = this.#caller;
    this.#caller = next;
    next.go(this.#startMs);
    this.#records.push(await previous.stop());
  }

  async #sleepUntilFraction(fraction) {
    const dueMs = this.#startMs + fraction * this.#world.seconds * 1000;
    await sleep(Math.max(0, dueMs - nowMs()));
  }
}
