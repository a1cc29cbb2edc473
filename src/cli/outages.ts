/**
 * Lets the procedures of the CLI, which make many requests, outlast a failover or a restart of the
 * cluster. Other commands, and the first request of a procedure, fail as soon as no member responds,
 * because the usual cause is then a wrong address.
 */

import type { InternalClient } from '../client/api/internal.js';
import type { Client } from '../client/index.js';

/** The default timeout of a procedure's requests. It covers the restart of a large member. */
export const OUTAGE_TIMEOUT_MS = 60_000;
/** The default of `--timeout` in the help of a procedure. */
export const PROCEDURE_TIMEOUT_TEXT = '5s for the first, then 1m';

/** Makes later requests wait for the cluster until their timeout. Call it once one has succeeded. */
export function waitThroughOutages(client: Client): void {
  (client as InternalClient).waitThroughOutages(OUTAGE_TIMEOUT_MS);
}
