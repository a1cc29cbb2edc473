/**
 * Sends one request and closes its client; a second client is created but never used. Argument:
 * endpoints.
 */
import { connect } from '../../../dist/client/index.js';

connect(process.argv[2]);
const client = connect(process.argv[2]);
console.log((await client.get('/'))?.path);
await client.close();
