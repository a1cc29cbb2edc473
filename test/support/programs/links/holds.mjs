/**
 * Registers an instance and holds a lock through one member, with the default session. It prints when
 * it has both, and when it loses the lock. Arguments: the member's address and a service name.
 */
import { connect } from '../../../../dist/client/index.js';

const [endpoint, service] = process.argv.slice(2);
const client = connect(endpoint, { timeoutMs: 60_000 });
await client.register(service, { address: endpoint.split(':')[0], port: 8080 });
const { signal } = await client.lock(`/locks/${service}`).acquire();
signal.addEventListener('abort', () => console.log(JSON.stringify({ lost: `${signal.reason}` })));
console.log(JSON.stringify({ isHolding: true }));
setInterval(() => {}, 60_000);
