/**
 * The soak's programs that use the installed SDK. `client.mjs call SERVICE [ROLE]` prints the result
 * of each call, and `client.mjs write` that of each write.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, isRollcallError } from 'rollcall-client';

const KEYS = 200;
/** Fills the watch history (32 MiB) in 8 minutes, before the periods whose memory use is compared. */
const VALUE_BYTES = 6_144;
const PAUSE_MS = 50;

const [mode, service, role] = process.argv.slice(2);
const client = connect();
const print = (result) => process.stdout.write(`${JSON.stringify(result)}\n`);

async function call() {
  const view = await client.discover(service).ready({ timeoutMs: 60_000 });
  const request = async ({ url }, { signal }) => (await fetch(url, { signal })).text();
  const options = { role, idempotent: true, attemptTimeoutMs: 10_000, timeoutMs: 30_000 };
  for (; ; await sleep(PAUSE_MS))
    await view.run(request, options).then(
      (from) => print({ from }),
      (error) => print({ error: error.message }),
    );
}

/** Increments counters by compare-and-set, and verifies each before its next increment. */
async function write() {
  const counters = Array.from({ length: KEYS }, () => ({ acknowledged: 0, attempted: 0 }));
  for (let i = 0; ; i++, await sleep(PAUSE_MS)) {
    const [path, counter] = [`/config/writer/${i % KEYS}`, counters[i % KEYS]];
    try {
      const node = await client.get(path, { consistency: 'linearizable' });
      const value = Number(Buffer.from(node?.data ?? '0').toString());
      if (!(value >= counter.acknowledged && value <= counter.attempted))
        print({ lost: `${path} is ${value}, after ${JSON.stringify(counter)}` });
      counter.attempted = value + 1;
      const data = String(value + 1).padEnd(VALUE_BYTES);
      if (node === undefined) await client.create(path, data, { parents: true });
      else await client.set(path, data, { version: node.stat.version });
      counter.acknowledged = value + 1;
      print({ written: path });
    } catch (error) {
      if (!isRollcallError(error)) throw error;
      print({ error: error.code });
    }
  }
}

await { call, write }[mode]();
