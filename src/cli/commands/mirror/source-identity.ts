/**
 * The record of the identity with which a mirror reads its source. A registry may omit what a client
 * may not read, so an absent instance has left only if the confirmed identity finds it absent. The
 * record is in the cluster, so that it also applies to a restarted mirror and to a standby.
 */

import { createHash } from 'node:crypto';
import type { Client } from '../../../client/index.js';
import { inlineCommand } from '../../../common/lib/shell-quote.js';
import { isRollcallError } from '../../../common/model/errors.js';
import { Failure } from '../../errors.js';
import { note, printable, printText } from '../../output.js';

type MirrorNode = 'election' | 'confirmed-identity' | 'current-identity';

export function mirrorPath(tag: string, node: MirrorNode): string {
  return `/mirrors/${tag}/${node}`;
}

async function readText(client: Client, path: string): Promise<string | undefined> {
  const node = await client.get(path);
  return node && Buffer.from(node.data).toString();
}

export class IdentityGuard {
  readonly #client: Client;
  readonly #tag: string;
  /** The identity of the previous call, if it was the confirmed one. */
  #confirmed: string | undefined;
  #reportedProblem: string | undefined;

  constructor(client: Client, tag: string) {
    this.#client = client;
    this.#tag = tag;
  }

  /** Records the identity, and returns whether it is confirmed. The first one of a tag is. */
  async check(identity: string): Promise<boolean> {
    if (identity === this.#confirmed) return true;
    const problem = await this.#findProblem(identity).catch((error) => {
      if (!isRollcallError(error)) throw error;
      return `cannot record the source's identity: ${error.message}`;
    });
    const status = problem === undefined ? 'have resumed' : `are paused: ${problem}`;
    if (problem !== this.#reportedProblem) note(printable(`rollcall: removals ${status}`));
    this.#reportedProblem = problem;
    this.#confirmed = problem === undefined ? identity : undefined;
    return problem === undefined;
  }

  async #findProblem(identity: string): Promise<string | undefined> {
    const client = this.#client;
    const currentPath = mirrorPath(this.#tag, 'current-identity');
    if ((await readText(client, currentPath)) !== identity) await client.put(currentPath, identity);
    const confirmedPath = mirrorPath(this.#tag, 'confirmed-identity');
    const confirmed = await readText(client, confirmedPath);
    if (confirmed === undefined) await client.create(confirmedPath, identity);
    if (confirmed === undefined || confirmed === identity) return undefined;
    return `the mirror now reads ${identity}, instead of ${confirmed}; restore that, or run ${inlineCommand`rollcall mirror confirm --as ${this.#tag}`}`;
  }
}

/** Confirms the identity with which the mirror last read its source, and no later one. */
export async function confirmIdentity(
  client: Client,
  tag: string,
  isDryRun: boolean,
): Promise<void> {
  const identity = await readText(client, mirrorPath(tag, 'current-identity'));
  if (identity === undefined)
    throw new Failure(`no mirror has read a source as ${tag}`, 'pass the --as of a running mirror');
  if (!isDryRun) await client.put(mirrorPath(tag, 'confirmed-identity'), identity);
  printText(`${tag}: ${isDryRun ? 'would confirm' : 'confirmed'} ${identity}`);
}

/** Returns a short hash that represents a token or its rules in an identity. */
export function toDigest(value: unknown): string {
  return createHash('sha256').update(JSON.stringify(value)).digest('hex').slice(0, 12);
}
