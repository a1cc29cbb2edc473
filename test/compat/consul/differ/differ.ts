/** Sends the same requests to Consul and to Rollcall, and compares the responses field by field. */
import { expect } from 'vitest';
import { DIFFERENCES, type Mismatch } from './differences.js';
import type { Request, Response, Workload } from './request.js';
import type { Server } from './server.js';

export class Differ {
  requests = 0;
  /** The number of responses by method and status, and of mismatches by known difference. */
  readonly counts = new Map<string, number>();
  readonly #consul: Server;
  readonly #rollcall: Server;
  #history: Request[] = [];

  constructor(consul: Server, rollcall: Server) {
    this.#consul = consul;
    this.#rollcall = rollcall;
  }

  /** Sends requests that empty both servers, and starts a new history. */
  async reset(requests: readonly Request[]): Promise<void> {
    this.#history = [];
    for (const request of requests) expect((await this.compare(request)).mismatches).toEqual([]);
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
    const mismatches = [...compareFields('', expected, found)].map((field) => {
      return { ...field, request, consulResponse: expected, history: this.#history };
    });
    return { expected, mismatches };
  }

  /** Returns a report of the first unexplained mismatch with the preceding requests, if any. */
  async runSequence(workload: Workload, length: number): Promise<string | undefined> {
    await this.reset(workload.reset);
    while (this.#history.length < length) {
      const request = workload.next();
      const { expected, mismatches } = await this.compare(request);
      for (const mismatch of mismatches) {
        const known = DIFFERENCES.find(({ covers }) => covers?.(mismatch));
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
  field: string,
  expected: unknown,
  found: unknown,
): Generator<Pick<Mismatch, 'field' | 'expected' | 'found'>> {
  if (!isObject(expected) || !isObject(found) || Array.isArray(expected) !== Array.isArray(found)) {
    if (expected !== found) yield { field, expected, found };
    return;
  }
  for (const name of new Set([...Object.keys(expected), ...Object.keys(found)]))
    yield* compareFields(field === '' ? name : `${field}.${name}`, expected[name], found[name]);
}
