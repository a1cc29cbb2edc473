/**
 * A client of virtual IP addresses. It probes each address twenty times a second with a new
 * connection and prints the start time of each successful probe. It also keeps an idle connection
 * to the first address and prints when that opens and closes. Arguments: the addresses.
 */
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';

const PORT = 8080;
const EACH_MS = 50;
/** Far longer than a connection to a nearby machine takes. */
const PATIENCE_MS = 400;

const say = (words) => process.stdout.write(`${JSON.stringify(words)}\n`);

/** Returns whether the machine responded. A refused connection counts as a response. */
function isAnswered(address) {
  return new Promise((resolve) => {
    const socket = connect({ host: address, port: PORT, timeout: PATIENCE_MS });
    const end = (answer) => {
      socket.destroy();
      resolve(answer);
    };
    socket.once('connect', () => end(true));
    socket.once('timeout', () => end(false));
    socket.on('error', ({ code }) => end(code === 'ECONNREFUSED'));
  });
}

async function ask(address) {
  for (;;) {
    const askedMs = Date.now();
    if (await isAnswered(address)) say({ address, askedMs });
    await sleep(EACH_MS);
  }
}

async function hold(address) {
  for (;;) {
    const socket = connect(PORT, address);
    socket.once('connect', () => say({ connected: address }));
    socket.on('error', () => {});
    await new Promise((resolve) => socket.once('close', resolve));
    say({ disconnected: address });
    await sleep(EACH_MS);
  }
}

const addresses = process.argv.slice(2);
for (const address of addresses) ask(address);
hold(addresses[0]);
