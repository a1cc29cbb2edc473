/**
 * A caller with a disk cache of instances. It calls a service repeatedly and prints each instance
 * list that it sees, every failed call, and periodically the number of calls. Arguments: endpoints,
 * service, cache directory, concurrency.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../dist/client/index.js';

const PAUSE_MS = 10;
const [endpoints, service, cacheDir, concurrency] = process.argv.slice(2);
const printJson = (line) => process.stdout.write(`${JSON.stringify(line)}\n`);
const client = connect(endpoints, { cacheDir });
const discovery = client.discover(service);
discovery.subscribe(({ state, instances }) => {
  printJson({ state, ids: instances.map(({ id }) => id).sort() });
});
await discovery.ready({ min: 3 });
let calls = 0;

async function callForever() {
  for (;;) {
    try {
      await discovery.run(async ({ url }) => (await fetch(url)).text());
    } catch (error) {
      printJson({ failed: String(error) });
    }
    if (++calls % 10 === 0) printJson({ calls });
    await sleep(PAUSE_MS);
  }
}

await Promise.all(Array.from({ length: Number(concurrency) }, callForever));
