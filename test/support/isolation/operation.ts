/** One row of a route or command table, in a form that is the same for all protocols. */
import type { Target } from './victim.js';

export interface Result {
  readonly isAccepted: boolean;
  /** All that the client received. */
  readonly text: string;
}

export interface Operation {
  readonly name: string;
  /** Sends each request that the targets produce, unless it is in `sent`, and adds it there. */
  run(targets: readonly Target[], sent?: Set<string>): AsyncIterable<Result>;
}

export function defineOperation<Request>(
  name: string,
  build: (target: Target) => readonly Request[],
  send: (request: Request) => Promise<Result>,
): Operation {
  return {
    name,
    async *run(targets, sent = new Set()) {
      for (const request of targets.flatMap(build)) {
        if (sent.has(toText(request))) continue;
        sent.add(toText(request));
        yield send(request);
      }
    },
  };
}

/** Returns JSON in which bytes and errors are searchable text. */
export function toText(message: unknown): string {
  return JSON.stringify(message, function (this: Record<string, unknown>, key, value) {
    const original = this[key];
    if (original instanceof Uint8Array) return Buffer.from(original).toString('latin1');
    return original instanceof Error ? original.message : value;
  });
}

export function toResult(response: Promise<unknown>): Promise<Result> {
  return response.then(
    (message) => ({ isAccepted: true, text: toText(message) }),
    (error) => ({ isAccepted: false, text: toText(error) }),
  );
}

/** Throws for a name that is not in the table, so that nothing new is left out unnoticed. */
export function lookUp<Value>(table: Readonly<Record<string, Value>>, name: string): Value {
  if (Object.hasOwn(table, name)) return table[name]!;
  throw new Error(`the isolation test has no arguments for "${name}": add them to its table`);
}
