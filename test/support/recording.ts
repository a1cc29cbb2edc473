/**
 * What members show to Prometheus, sample by sample, given to the rules of cluster/prometheus as if a quarter of a minute lay
 * between two. So half an hour takes no longer than what happens in it, and the rules are those of production to the letter.
 * What passes within a quarter of a minute is in one sample at most, as it would be there.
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
/** Metrics that the rules look at. */
const NAMES = new Set(readFileSync(RULES, 'utf8').match(/\brollcall_\w+/g));
// The slowest write of the last minute or two, by the clock of the member: it would last for an hour of samples.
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
  /** Since when something is amiss in each look; undefined: all was well in the last one. */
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
      // As Prometheus does when a series ends.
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

  /** Which alarms have fired so far, as "cluster: alarm", the watchdog left out. */
  fired(): string[] {
    const folder = mkdtempSync(join(tmpdir(), 'rollcall-recording-'));
    const firing = `ALERTS{alertstate="firing", severity!="watchdog"}[${this.#length}m]`;
    // What it finds is told where nothing was expected.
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

/** Somebody does not answer, is missing, or has not been told the newest: so it is for a moment whenever a member stops. */
function isAmiss(shown: ReadonlyMap<string, string>): boolean {
  return [...shown].some(([series, value]) => {
    if (/^(up|rollcall_failure_tolerance)\{/.test(series)) return Number(value) < 1;
    return /^rollcall_callers\{/.test(series) && !series.includes('"current"') && value !== '0';
  });
}

/** Each series that the rules name, and its value. */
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
