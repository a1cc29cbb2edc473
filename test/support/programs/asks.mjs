/**
 * Sends one request and closes its client; a second client is created but never used. Argument:
 * endpoints.
 */
import { connect } from '../../../dist/client/index.js';

connect(process.argv[2]);
const roll = connect(process.argv[2]);
console.log((await roll.get('/'))?.path);
await roll.close();
