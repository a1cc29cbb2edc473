/**
 * Runs several ID generators, each with its own worker number, indefinitely. The generated IDs are
 * appended to a file, eight bytes each. Arguments: endpoints, the file, and the number of
 * generators.
 */
import { appendFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../dist/client/index.js';
import { createIdGenerator } from '../../../dist/client/recipes/id-generator.js';
import { systemTime } from '../../../dist/common/lib/time/system-clock.js';

/** Kept short, so that worker numbers are constantly reassigned. */
const AHEAD_MS = 1_000;
const BATCH_SIZE = 40;
const log = { debug() {}, info() {}, warn() {}, error() {} };

const [endpoints, file, count] = process.argv.slice(2);
const client = connect(endpoints);
const options = { client, time: systemTime, log, owner: 'test', leaseMs: AHEAD_MS, epochMs: 0 };

/** Creates a generator, retrying if overloaded members time out. */
async function createGenerator() {
  for (;;) {
    try {
      return await createIdGenerator(options, 'rows');
    } catch (error) {
      if (!error.retryable) throw error;
    }
  }
}

async function generateForever() {
  const generator = await createGenerator();
  for (;;) {
    const ids = [];
    try {
      for (let i = 0; i < BATCH_SIZE; i++) ids.push(generator.next());
    } catch (error) {
      if (error.code !== 'UNAVAILABLE') throw error;
    }
    appendFileSync(file, new BigInt64Array(ids));
    await sleep(20);
  }
}

await Promise.all(Array.from({ length: Number(count) }, generateForever));
