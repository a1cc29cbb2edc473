/** Runs a client of test/support/programs/xds, and measures how it distributes its calls. */
import { createInterface } from 'node:readline';
import { until } from '../fault-injection/drill.js';
import { Program } from '../system/languages.js';

/** The percentage of calls for each instance ID, and for `failed`. Shares of 0 are absent. */
export type Shares = Readonly<Record<string, number>>;

const SAMPLE_CALLS = 600;
/** The tolerance of a share, in standard deviations of a weighted random choice. */
const DEVIATIONS_MAX = 3.5;
/** Samples after which a client must have applied a change. The first may predate the change. */
const SAMPLES_MAX = 5;
const SAMPLE_TIMEOUT_MS = 90_000;

export class XdsCaller {
  readonly program: Program;
  /** The instance ID of each call, or `failed`, in order. */
  readonly results: string[] = [];
  /** The status of each failed call. */
  readonly failures: string[] = [];

  constructor(command: readonly string[], bootstrap: string) {
    const env = { ...process.env, GRPC_XDS_BOOTSTRAP_CONFIG: bootstrap };
    this.program = new Program([...command, 'xds:///web'], '.', env);
    createInterface(this.program.child.stdout!).on('line', (line) => {
      const isFailure = line.startsWith('failed ');
      if (isFailure) this.failures.push(line);
      this.results.push(isFailure ? 'failed' : line);
    });
  }

  /** Returns the shares of the next calls. */
  async sample(count = SAMPLE_CALLS): Promise<Shares> {
    const from = this.results.length;
    const isComplete = () => {
      const { child, stderr } = this.program;
      if (child.exitCode !== null) throw new Error(`the client exited: ${stderr}`);
      return this.results.length >= from + count;
    };
    await until(isComplete, `${count} calls`, (SAMPLE_TIMEOUT_MS * count) / SAMPLE_CALLS);
    const ids = this.results.slice(from, from + count);
    const toPercent = (id: string) =>
      (100 * ids.filter((other) => other === id).length) / ids.length;
    return Object.fromEntries([...new Set(ids)].sort().map((id) => [id, toPercent(id)]));
  }

  /** Samples until the shares are acceptable or the samples run out, and returns the last one. */
  async sampleUntil(isAcceptable: (shares: Shares) => boolean): Promise<Shares> {
    for (let count = 1; ; count++) {
      const shares = await this.sample();
      if (count === SAMPLES_MAX || isAcceptable(shares)) return shares;
    }
  }
}

/** Returns whether only the expected instances got calls, each within the sampling error. */
export function matchesShares(shares: Shares, expected: Shares): boolean {
  return Object.keys({ ...shares, ...expected }).every((id) => {
    const percent = expected[id] ?? 0;
    const deviation = Math.sqrt((percent * (100 - percent)) / SAMPLE_CALLS);
    return Math.abs((shares[id] ?? 0) - percent) <= DEVIATIONS_MAX * deviation;
  });
}

export const describeShares = (shares: Shares): string =>
  Object.entries(shares)
    .map(([id, percent]) => `${id} ${percent.toFixed(1)} %`)
    .join(', ');
