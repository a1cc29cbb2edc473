/**
 * Registers a server and prints its registered address whenever that changes, or the reason why the
 * registration was rejected.
 */
import { createServer } from 'node:http';
import { connect } from '../../../dist/client/index.js';

const { endpoints, host, service, options } = JSON.parse(process.argv[2]);
const say = (fields) => console.log(JSON.stringify(fields));
const warn = (fields, warning) => say({ warning, ...fields, error: undefined });
const logger = { debug: () => {}, info: () => {}, warn, error: warn };

const client = connect(endpoints, { timeoutMs: 60_000, logger });
const server = createServer((_, response) => response.end());
server.listen(0, host);
try {
  const registration = await client.register(service, server, options);
  let shown = '';
  const show = () => {
    const { address } = registration.instance;
    if (address === shown) return;
    shown = address;
    say({ address, why: registration.describe().addressReason, id: registration.id });
  };
  show();
  setInterval(show, 50);
} catch (error) {
  say({ refused: error.message });
  process.exit();
}
