/**
 * Registers a server and prints its registered address whenever that changes, or the reason why the
 * registration was rejected.
 */
import { createServer } from 'node:http';
import { connect } from '../../../dist/client/index.js';

const { endpoints, host, service, options } = JSON.parse(process.argv[2]);
const printJson = (fields) => console.log(JSON.stringify(fields));
const warn = (fields, warning) => printJson({ warning, ...fields, error: undefined });
const logger = { debug: () => {}, info: () => {}, warn, error: warn };

const client = connect(endpoints, { timeoutMs: 60_000, logger });
const server = createServer((_, response) => response.end());
server.listen(0, host);
try {
  const registration = await client.register(service, server, options);
  let lastAddress = '';
  const printAddressIfChanged = () => {
    const { address } = registration.instance;
    if (address === lastAddress) return;
    lastAddress = address;
    printJson({ address, why: registration.describe().addressReason, id: registration.id });
  };
  printAddressIfChanged();
  setInterval(printAddressIfChanged, 50);
} catch (error) {
  printJson({ refused: error.message });
  process.exit();
}
