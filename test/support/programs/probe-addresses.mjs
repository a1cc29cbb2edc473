/**
 * A client of virtual IP addresses. It probes each address twenty times a second with a new
 * connection and prints the start time of each successful probe. It also keeps an idle connection
 * to the first address and prints when that opens and closes. Arguments: the addresses.
 */
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';

const PORT = 8080;
const PROBE_INTERVAL_MS = 50;
/** Far longer than a connection to a nearby machine takes. */
const CONNECT_TIMEOUT_MS = 400;

const printJson = (fields) => process.stdout.write(`${JSON.stringify(fields)}\n`);

/** Returns whether the machine responded. A refused connection counts as a response. */
function isReachable(address) {
  return new Promise((resolve) => {
    const socket = connect({ host: address, port: PORT, timeout: CONNECT_TIMEOUT_MS });
    const finish = (result) => {
      socket.destroy();
      resolve(result);
    };
    socket.once('connect', () => finish(true));
    socket.once('timeout', () => finish(false));
    socket.on('error', ({ code }) => finish(code === 'ECONNREFUSED'));
  });
}

async function probeForever(address) {
  for (;;) {
    const probedAtMs = Date.now();
    if (await isReachable(address)) printJson({ address, probedAtMs });
    await sleep(PROBE_INTERVAL_MS);
  }
}

async function keepIdleConnection(address) {
  for (;;) {
    const socket = connect(PORT, address);
    socket.once('connect', () => printJson({ connected: address }));
    socket.on('error', () => {});
    await new Promise((resolve) => socket.once('close', resolve));
    printJson({ disconnected: address });
    await sleep(PROBE_INTERVAL_MS);
  }
}

const addresses = process.argv.slice(2);
for (const address of addresses) probeForever(address);
keepIdleConnection(addresses[0]);
