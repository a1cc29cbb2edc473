/**
 * Records the members' metrics sample by sample and evaluates the rules in cluster/prometheus with
 * promtool, as if the samples were 15 s apart. This tests the unmodified production rules over half
 * an hour of simulated time without waiting. A condition that lasts less than 15 s appears in at
 * most one sample, as it would in production.
 */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { get } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { Target } from './monitoring.js';

const RULES = fileURLToPath(
  new URL('../../cluster/prometheus/rollcall.rules.yaml', import.meta.url),
);
/** The metrics that the alerting rules use. */
const NAMES = new Set(readFileSync(RULES, 'utf8').match(/\brollcall_\w+/g));
// Exclude this gauge: it covers the last one or two minutes of real time, which would span an hour
// of simulated samples.
NAMES.delete('rollcall_log_fsync_max_seconds');
const SAMPLE_SECONDS = 15;
const SAMPLES_A_MINUTE = 60 / SAMPLE_SECONDS;
const PATIENCE_MS = 5_000;
const LOOK_MS = 50;
const LINE = /^(rollcall_\w+)(?:\{(.*)\})? (\S+)$/gm;

export const promtoolMissing = (): string | undefined =>
  spawnSync('promtool', ['--version']).error && 'needs promtool';

export class Recording {
  readonly #targets: readonly Target[];
  readonly #series = new Map<string, string[]>();
  #length = 0;
  /**
   * Since when every scrape has shown a degraded cluster. Undefined if the last scrape was healthy.
   */
  #amissSinceMs: number | undefined;

  constructor(targets: readonly Target[]) {
    this.#targets = targets;
  }

  get lengthMinutes(): number {
    return this.#length / SAMPLES_A_MINUTE;
  }

  async minutes(count: number): Promise<void> {
    for (let i = 0; i < count * SAMPLES_A_MINUTE; i++) await this.sample();
  }

  async sample(): Promise<void> {
    const shown = await this.#next();
    for (const series of new Set([...this.#series.keys(), ...shown.keys()])) {
      const values = this.#series.get(series) ?? Array(this.#length).fill('_');
      this.#series.set(series, values);
      // Insert a staleness marker, as Prometheus does when a series disappears.
      const gone = values.length === 0 || ['_', 'stale'].includes(values.at(-1)!) ? '_' : 'stale';
      values.push(shown.get(series) ?? gone);
    }
    this.#length++;
  }

  async #next(): Promise<ReadonlyMap<string, string>> {
    for (;;) {
      const wasAmiss = this.#amissSinceMs !== undefined;
      const shown = await this.#look();
      const now = performance.now();
      this.#amissSinceMs = isAmiss(shown) ? (this.#amissSinceMs ?? now) : undefined;
      const isPassing = now - (this.#amissSinceMs ?? 0) < SAMPLE_SECONDS * 1_000;
      if (!wasAmiss || this.#amissSinceMs === undefined || !isPassing) return shown;
      await sleep(LOOK_MS);
    }
  }

  async #look(): Promise<ReadonlyMap<string, string>> {
    const scrapes = this.#targets.flatMap(({ cluster, addresses, caFile }) =>
      addresses.map((instance) => scrape(instance, `cluster="${cluster}"`, caFile)),
    );
    return new Map((await Promise.all(scrapes)).flat());
  }

  /** Returns the alerts that have fired so far, as "cluster: alert", excluding the watchdog. */
  fired(): string[] {
    const folder = mkdtempSync(join(tmpdir(), 'rollcall-recording-'));
    const firing = `ALERTS{alertstate="firing", severity!="watchdog"}[${this.#length}m]`;
    // The test expects no samples, so promtool prints any firing alerts as a mismatch.
    const question = {
      eval_time: `${this.#length * SAMPLE_SECONDS}s`,
      expr: `count by (cluster, alertname) (count_over_time(${firing}))`,
    };
    const input = [...this.#series].map(([series, values]) => ({
      series,
      values: values.join(' '),
    }));
    const test = {
      interval: `${SAMPLE_SECONDS}s`,
      input_series: input,
      promql_expr_test: [question],
    };
    const file = join(folder, 'test.yaml');
    writeFileSync(
      file,
      JSON.stringify({ rule_files: [RULES], evaluation_interval: test.interval, tests: [test] }),
    );
    const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', file], {
      encoding: 'utf8',
    });
    rmSync(folder, { recursive: true });
    const found = [...(stdout + stderr).matchAll(/alertname="(\w+)", cluster="(\w+)"/g)];
    if ((status === 0) !== (found.length === 0)) throw new Error(stdout + stderr);
    return found.map(([, alert, cluster]) => `${cluster}: ${alert}`).sort();
  }
}

/**
 * Returns whether a member is down, the failure tolerance is zero, or a caller is out of date. That
 * is briefly the case whenever a member stops.
 */
function isAmiss(shown: ReadonlyMap<string, string>): boolean {
  return [...shown].some(([series, value]) => {
    if (/^(up|rollcall_failure_tolerance)\{/.test(series)) return Number(value) < 1;
    return /^rollcall_callers\{/.test(series) && !series.includes('"current"') && value !== '0';
  });
}

/** Scrapes one member and returns the value of each series that the rules use. */
async function scrape(
  instance: string,
  cluster: string,
  caFile?: string,
): Promise<[string, string][]> {
  const common = `job="rollcall", instance="${instance}", ${cluster}`;
  const shown = await read(instance, caFile).catch(() => undefined);
  const lines = [...(shown ?? '').matchAll(LINE)].filter(([, name]) => NAMES.has(name!));
  return [
    [`up{${common}}`, shown === undefined ? '0' : '1'],
    ...lines.map(([, name, labels = '', value]): [string, string] => [
      `${name}{${[labels, common].filter(Boolean).join(', ')}}`,
      value!,
    ]),
  ];
}

async function read(instance: string, caFile: string | undefined): Promise<string> {
  const signal = AbortSignal.timeout(PATIENCE_MS);
  if (caFile === undefined) return (await fetch(`http://${instance}/metrics`, { signal })).text();
  const tls = { ca: readFileSync(caFile), servername: 'localhost', signal };
  const [response] = await once(get(`https://${instance}/metrics`, tls), 'response');
  return text(response);
}
