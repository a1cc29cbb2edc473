/**
 * Takes real callers through every situation together, and counts their calls at the servers. The
 * results are the tables in docs/reference/callers.md. With ROLLCALL_UPDATE_TABLES=1, a run that
 * passes writes them. Times are measured for the tables, but never asserted.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { printProgress, recordMeasurement } from '../../support/fault-injection/drill.js';
import { COMPILE_TIMEOUT_MS } from '../../support/system/languages.js';
import { CALLERS, type Caller, SERVICES, type Service } from './callers.js';
import type { Call } from './network.js';
import { Site } from './site.js';
import { SITUATIONS, type Situation } from './situations.js';
import { type DelaysMs, isTested, removeTimes, replaceTables } from './tables.js';

const DOCUMENT = new URL('../../../docs/reference/callers.md', import.meta.url);
/** This many random choices among seven servers miss a given one once in 200,000 times. */
const WINDOW_CALLS = 80;
/** With these, the tolerance is 4.8 standard deviations of a random choice between two servers. */
const SPREAD_CALLS = 400;
const SPREAD_TOLERANCE = 0.12;
/** How long callers may take to follow a change, or to make the calls of a spread. */
const SETTLE_TIMEOUT_MS = 90_000;
const POLL_MS = 250;

/** One caller in one situation. */
class Cell {
  readonly caller: Caller;
  readonly #situation: Situation;
  readonly #log: readonly Call[];
  readonly #start: number;
  /** The servers that must get calls, or only 'failed' if none may. */
  readonly #expected: readonly Call['server'][];
  readonly #excluded: readonly Call['server'][];

  constructor(site: Site, caller: Caller, situation: Situation) {
    this.caller = caller;
    this.#situation = situation;
    this.#log = site.network.calls.get(caller.name)!;
    this.#start = this.#log.length;
    const { servers } = caller.limits?.[situation.name] ?? situation;
    this.#expected = servers.length === 0 ? ['failed'] : servers;
    this.#excluded = (situation.excluded ?? []).filter((server) => !servers.includes(server));
  }

  /** Whether the latest calls since `sinceMs` have reached all expected servers, and no other. */
  isSettled(sinceMs: number): boolean {
    const size = this.#situation.isEven ? SPREAD_CALLS : WINDOW_CALLS;
    const window = this.#log.slice(-size).filter(({ atMs }) => atMs >= sinceMs);
    const servers = new Set(window.map(({ server }) => server));
    const isExact = servers.size === this.#expected.length;
    return window.length === size && isExact && this.#expected.every((it) => servers.has(it));
  }

  /** Returns what is wrong with the calls, if anything. */
  findError(sinceMs: number): string | undefined {
    const latest = this.#log.slice(this.#situation.isEven ? -SPREAD_CALLS : -WINDOW_CALLS);
    const counts = JSON.stringify(countByServer(latest));
    const failure = latest.findLast(({ line }) => line)?.line?.slice(0, 300) ?? '';
    if (!this.isSettled(sinceMs)) return `expected ${this.#expected}, got ${counts} ${failure}`;
    const stray = this.#log.slice(this.#start).filter((it) => this.#excluded.includes(it.server));
    if (stray.length > 0) return `excluded servers got ${JSON.stringify(countByServer(stray))}`;
    const isUneven = (count: number) =>
      Math.abs(count / latest.length - 1 / this.#expected.length) > SPREAD_TOLERANCE;
    if (this.#situation.isEven && Object.values(countByServer(latest)).some(isUneven))
      return `uneven: ${counts}`;
    return undefined;
  }

  /** Returns the time from `sinceMs` until each expected server had a call, and the last other call. */
  getDelayMs(sinceMs: number): number {
    const calls = this.#log.slice(this.#start);
    const firstCalls = this.#expected.map((server) => calls.find((it) => it.server === server));
    const lastOther = calls.findLast(({ server }) => !this.#expected.includes(server));
    return (
      Math.max(...[...firstCalls, lastOther].map((call) => call?.atMs ?? 0), sinceMs) - sinceMs
    );
  }

  describeCalls(): string {
    return JSON.stringify(countByServer(this.#log.slice(this.#start)));
  }
}

function countByServer(calls: readonly Call[]): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const { server } of calls) counts[server] = (counts[server] ?? 0) + 1;
  return counts;
}

/**
 * Checks the cells of one situation, and returns their delays by caller. All must be settled at the
 * same time, so that a caller with a limit has had as long to follow the change as the slowest other.
 */
async function runSituation(site: Site, situation: Situation): Promise<Record<string, number>> {
  const services = situation.services ?? SERVICES;
  const callers = CALLERS.filter((caller) => isTested(caller, situation));
  const cells = callers.map((caller) => new Cell(site, caller, situation));
  await situation.prepare?.(site);
  const changedAtMs = new Map<Service, number>();
  await Promise.all(
    services.map(async (service) => {
      await situation.change(site, service);
      changedAtMs.set(service, performance.now());
    }),
  );
  const getSinceMs = ({ caller }: Cell) => changedAtMs.get(caller.service)!;
  const deadlineMs = performance.now() + SETTLE_TIMEOUT_MS;
  while (!cells.every((cell) => cell.isSettled(getSinceMs(cell))) && performance.now() < deadlineMs)
    await sleep(POLL_MS);

  const delaysMs: Record<string, number> = {};
  for (const cell of cells) {
    const title = `${situation.name}, ${cell.caller.name}`;
    const error = cell.findError(getSinceMs(cell));
    expect.soft(error, title).toBeUndefined();
    delaysMs[cell.caller.name] = cell.getDelayMs(getSinceMs(cell));
    recordMeasurement(title, cell.describeCalls());
    if (error !== undefined) printProgress(`${title}: ${error}`);
  }
  await Promise.all(services.map((service) => situation.undo?.(site, service)));
  return delaysMs;
}

test('the document has the tables of the matrix, and explains each limit', () => {
  const text = readFileSync(DOCUMENT, 'utf8');
  expect(removeTimes(text)).toBe(removeTimes(replaceTables(text, {})));
  for (const { heading } of CALLERS.flatMap(({ limits = {} }) => Object.values(limits)))
    expect(text).toContain(`\n### ${heading}\n`);
});

test(
  'in each situation, each caller calls exactly the servers that receive traffic, or has its stated limit',
  async (context) => {
    const site = await Site.open(context);
    const delaysMs: DelaysMs = {};
    for (const situation of SITUATIONS) {
      printProgress(`${Math.round(performance.now() / 1000)} s: ${situation.name}`);
      delaysMs[situation.name] = await runSituation(site, situation);
    }
    if (process.env.ROLLCALL_UPDATE_TABLES && !context.task.result?.errors?.length)
      writeFileSync(DOCUMENT, replaceTables(readFileSync(DOCUMENT, 'utf8'), delaysMs));
  },
  COMPILE_TIMEOUT_MS + SITUATIONS.length * SETTLE_TIMEOUT_MS,
);
