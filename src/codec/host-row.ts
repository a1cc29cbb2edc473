/** The checkpoint row of a host (`state/hosts/host-table.ts`). */
import { type HostDrain, validateHostName } from '../model/hosts.js';
import type { Revision, SessionId } from '../model/id-types.js';
import { COUNT, type Field, IDENTITIES, TEXT, text } from './command-field-codecs.js';
import { listOf, optional, structCodec } from './struct-codec.js';

export interface StoredAgent {
  readonly address: string;
  /** NO_SESSION once the agent is down. */
  readonly session: SessionId;
  /** When the agent came up or went down, in Unix milliseconds by the leader's clock. */
  readonly since: number;
  /** The revision since which the host has had this address. */
  readonly revision: Revision;
}

export interface StoredHostDrain extends HostDrain {
  /** The identities of the author, for the ACLs of services. */
  readonly identities: readonly string[];
  /** The addresses that the host had when it was drained, as by `toHostKey`. */
  readonly addresses: readonly string[];
}

export interface HostRow {
  readonly table: 'host';
  /** The root of the host's namespace. */
  readonly root: string;
  readonly name: string;
  readonly agents: readonly StoredAgent[];
  /** The identities of the agent that last announced the host. */
  readonly identities: readonly string[];
  readonly drain?: StoredHostDrain | undefined;
}

export const HOST_NAME: Field<string> = { ...TEXT, validate: validateHostName };

const ANY_TEXT = text(Number.MAX_SAFE_INTEGER);

export const HOST_ROW_KEY = structCodec<Pick<HostRow, 'root' | 'name'>>({
  root: ANY_TEXT,
  name: HOST_NAME,
});

export const HOST_ROW_VALUE = structCodec<Pick<HostRow, 'agents' | 'identities' | 'drain'>>({
  agents: listOf(
    structCodec<StoredAgent>({ address: TEXT, session: COUNT, since: COUNT, revision: COUNT }),
  ),
  identities: IDENTITIES,
  drain: optional(
    structCodec<StoredHostDrain>({
      actor: TEXT,
      reason: TEXT,
      until: COUNT,
      revision: COUNT,
      services: listOf(ANY_TEXT),
      identities: IDENTITIES,
      addresses: listOf(TEXT),
    }),
  ),
});
