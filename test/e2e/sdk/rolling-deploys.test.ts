/**
 * Rolling deploys of servers that their own authors end on SIGTERM, as frameworks do: no request is lost. At full length
 * each of three servers is restarted three times.
 */
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { recordMeasurement, scaled } from '../../support/drill.js';
import { runExample } from '../../support/example.js';

const PROGRAM = fileURLToPath(
  new URL('../../support/programs/closed-by-author.mjs', import.meta.url),
);
const ROUNDS = scaled(1, 3);
const TERMS = ['--servers', '3', '--seconds', '1', '--rate', '60', '--rounds', String(ROUNDS)];

test.each([
  ['rolling-http', 'http'],
  ['rolling-http', 'nest'],
  ['rolling-http', 'fastify'],
  ['rolling-grpc', 'grpc'],
])(
  '%s, %s',
  async (example, kind) => {
    // Callers that never ask twice may hear too late on a busy machine, which makes the code 1.
    const args = [...TERMS, '--program', PROGRAM, kind];
    const output = await runExample(example, args, [0, 1]);
    const [restarts] = /^\d+(?= restarts)/m.exec(output) ?? [];
    const [, requests, failed] =
      /^discovery\.run: (\d+) requests, (\d+) failed/m.exec(output) ?? [];
    recordMeasurement(`${kind}: restarts, requests, lost`, `${restarts}, ${requests}, ${failed}`);
    expect(Number(restarts)).toBeGreaterThanOrEqual(3 * ROUNDS);
    expect(Number(failed)).toBe(0);
  },
  scaled(90_000, 300_000),
);
