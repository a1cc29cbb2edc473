/** Sends the same requests to Consul and to Rollcall, and compares the responses field by field. */
import type { Difference, Mismatch } from './difference.js';
import type { Request, Response, Workload } from './request.js';
import type { Server } from './server.js';

export class Differ {
  requests = 0;
  /** The number of responses by method and status, and of mismatches by known difference. */
  readonly counts = new Map<string, number>();
  readonly #consul: Server;
  readonly #rollcall: Server;
  readonly #differences: readonly Difference[];
  #history: Request[] = [];

  constructor(consul: Server, rollcall: Server, differences: readonly Difference[]) {
    this.#consul = consul;
    this.#rollcall = rollcall;
    this.#differences = differences;
  }

  /** Sends requests that empty both servers, and starts a new history. */
  async reset(requests: readonly Request[]): Promise<void> {
    for (const request of requests) await this.compare(request);
    this.#history = [];
  }

  /** Returns Consul's response, and all fields in which Rollcall's differs. */
  async compare(request: Request): Promise<{ expected: Response; mismatches: Mismatch[] }> {
    const [expected, found] = await Promise.all([
      this.#consul.send(request),
      this.#rollcall.send(request),
    ]);
    this.requests++;
    this.#history.push(request);
    this.#count(`${request.method} ${expected.status}`);
    const mismatches = [...compareFields([], expected, found)].map((difference) => ({
      ...difference,
      field: difference.segments.join('.'),
      request,
      consulResponse: expected,
      rollcallResponse: found,
      history: this.#history,
    }));
    return { expected, mismatches };
  }

  /** Returns a report of the first unexplained mismatch with the preceding requests, if any. */
  async runSequence(workload: Workload, length: number): Promise<string | undefined> {
    await this.reset(workload.reset);
    while (this.#history.length < length) {
      const request = workload.next();
      const { expected, mismatches } = await this.compare(request);
      for (const mismatch of mismatches) {
        const known = this.#differences.find(({ covers }) => covers?.(mismatch));
        if (known === undefined) return formatMismatch(mismatch, this.requests);
        this.#count(known.topic);
      }
      workload.observe(request, expected);
    }
    return undefined;
  }

  #count(name: string): void {
    this.counts.set(name, (this.counts.get(name) ?? 0) + 1);
  }
}

function formatMismatch({ field, expected, found, history }: Mismatch, nextStep: number): string {
  const requests = history.map(({ method, path, body }, i) => {
    const text = Buffer.isBuffer(body) ? JSON.stringify(body.toString('latin1')) : (body ?? '');
    return `step ${nextStep - history.length + i}: ${method} ${path} ${text}`;
  });
  const summary = `${field}: Consul has ${JSON.stringify(expected)}, Rollcall has ${JSON.stringify(found)}`;
  return [summary, ...requests].join('\n');
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null;
}

function* compareFields(
  segments: readonly string[],
  expected: unknown,
  found: unknown,
): Generator<Pick<Mismatch, 'segments' | 'expected' | 'found'>> {
  if (!isObject(expected) || !isObject(found) || Array.isArray(expected) !== Array.isArray(found)) {
    if (expected !== found) yield { segments, expected, found };
    return;
  }
  for (const name of new Set([...Object.keys(expected), ...Object.keys(found)]))
    yield* compareFields([...segments, name], expected[name], found[name]);
}
