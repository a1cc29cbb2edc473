/**
 * Acquires a lock and prints, twenty times a second, its fencing token and whether the lock has
 * been reported lost.
 */
import { connect } from '../../../dist/client/index.js';

const client = connect(process.argv[2]);
const { fencingToken, signal } = await client.lock('/locks/sleepy').acquire();
setInterval(() => process.stdout.write(`${fencingToken} ${signal.aborted}\n`), 50);
