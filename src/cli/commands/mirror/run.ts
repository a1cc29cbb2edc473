/** The mirror as a process: its election, its signals and its exit code. */

import type { InternalClient } from '../../../client/api/internal.js';
import type { Client, Election } from '../../../client/index.js';
import { count, describeDuration } from '../../../common/format/units.js';
import { MIRROR_SESSION_MS } from '../../../common/model/client-limits.js';
import { describeFailure, EXIT, Failure } from '../../errors.js';
import { onSignals, terminationSignals } from '../../exec/signals.js';
import { note, printable, printFailure } from '../../output.js';
import { Mirror } from './reconciler.js';
import { mirrorPath } from './source-identity.js';
import type { MirrorSource } from './source-interface.js';

/**
 * Runs the mirror until a termination signal and returns the exit code. One process per tag is
 * elected; the others stand by. The client stays open even after a failure, because closing it
 * would deregister the copies.
 */
export async function runMirror(
  client: Client,
  source: MirrorSource,
  tag: string,
): Promise<number> {
  await client.ready();
  const election = client.election(mirrorPath(tag, 'election'));
  await checkRunningMirror(election, source, tag);
  reportConnectionFaults(client as InternalClient);
  const interruptController = new AbortController();
  const removeSignalHandlers = onSignals(terminationSignals(), () => interruptController.abort());
  const mirror = new Mirror(client, source, tag);
  const options = { value: source.name, signal: interruptController.signal };
  let code: number = EXIT.ok;
  try {
    await election.run(({ signal }) => mirror.run(signal), options);
  } catch (error) {
    if (!interruptController.signal.aborted) code = reportFailure(error);
  }
  removeSignalHandlers();
  const mirroredSummary = `${count(mirror.size, 'instance')} of ${source.name}`;
  const duration = describeDuration(MIRROR_SESSION_MS);
  if (mirror.size > 0)
    note(
      printable(
        `rollcall: keeping ${mirroredSummary} registered for another ${duration}, or until another mirror takes over`,
      ),
    );
  return code;
}

const CONNECTION_CHECK_MS = 1_000;
const CONNECTION_TEXTS = {
  unreachable: 'no member is reachable, and the copies are not updated: see `rollcall status`',
  unauthenticated:
    "the cluster refuses the mirror's credentials, and the copies will expire: replace them",
  ok: 'connected to the cluster again',
} as const;

/** Prints changes of the connection's state, because the client retries without an error. */
function reportConnectionFaults(client: InternalClient): void {
  let reported: keyof typeof CONNECTION_TEXTS = 'ok';
  setInterval(() => {
    const state = client.connectionFault ?? 'ok';
    if (state !== reported) note(`rollcall: ${CONNECTION_TEXTS[state]}`);
    reported = state;
  }, CONNECTION_CHECK_MS).unref();
}

function reportFailure(error: unknown): number {
  const { message, hint, exitCode } = describeFailure(error, 'the endpoints');
  printFailure(message, hint);
  return exitCode;
}

/**
 * Throws if another process mirrors a different source under this tag, because the two would
 * deregister each other's copies.
 */
async function checkRunningMirror(
  election: Election,
  { name }: MirrorSource,
  tag: string,
): Promise<void> {
  const leader = await election.leader();
  if (leader === undefined) return;
  const runningSource = printable(Buffer.from(leader.value).toString());
  if (runningSource !== printable(name))
    throw new Failure(
      `the tag ${tag} is already used by a mirror of ${runningSource}`,
      'choose another --as',
    );
  note(`rollcall: another process mirrors ${runningSource} as ${tag}; standing by to take over`);
}
