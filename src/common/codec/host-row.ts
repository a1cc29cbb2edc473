/** The checkpoint row of a host (`state/hosts/host-table.ts`). */

import {
  AGENT_REPORT_ITEMS_MAX,
  type AgentReport,
  type RefusedRegistration,
} from '../model/agent-problems.js';
import { type HostDrain, validateHostName } from '../model/hosts.js';
import type { Revision, SessionId } from '../model/id-types.js';
import { validateName } from '../model/path.js';
import { COUNT, type Field, IDENTITIES, TEXT, text } from './command-field-codecs.js';
import { listOf, optional, structCodec } from './struct-codec.js';

export interface StoredAgent extends AgentReport {
  readonly id: string;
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
  /** The agents that the host had when it was drained or, if it had none, its first one since. */
  readonly agentIds: readonly string[];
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

function validateCode(code: string): string | undefined {
  if (/^\w{1,40}$/.test(code)) return undefined;
  return `expected 1 to 40 letters, digits or underscores, got ${JSON.stringify(code.slice(0, 80))}`;
}

export const AGENT_ID: Field<string> = {
  ...TEXT,
  validate: (id, name) => {
    const error = validateCode(id);
    return error && `${name}: ${error}`;
  },
};

function reportList<Item>(
  field: Field<Item>,
  validateItem: (item: Item) => string | undefined,
): Field<readonly Item[]> {
  return {
    ...listOf(field, 1, AGENT_REPORT_ITEMS_MAX),
    validate: (items, name) => {
      if (items.length > AGENT_REPORT_ITEMS_MAX)
        return `${name}: send at most ${AGENT_REPORT_ITEMS_MAX}, got ${items.length}`;
      const error = items.map(validateItem).find(Boolean);
      return error && `${name}: ${error}`;
    },
  };
}

export const AGENT_REPORT = {
  problems: reportList(TEXT, validateCode),
  refusals: reportList(
    structCodec<RefusedRegistration>({ service: TEXT, code: TEXT }),
    ({ service, code }) => validateName(service) ?? validateCode(code),
  ),
};

const ANY_TEXT = text(Number.MAX_SAFE_INTEGER);

export const HOST_ROW_KEY = structCodec<Pick<HostRow, 'root' | 'name'>>({
  root: ANY_TEXT,
  name: HOST_NAME,
});

export const HOST_ROW_VALUE = structCodec<Pick<HostRow, 'agents' | 'identities' | 'drain'>>({
  agents: listOf(
    structCodec<StoredAgent>({
      id: TEXT,
      address: TEXT,
      session: COUNT,
      since: COUNT,
      revision: COUNT,
      ...AGENT_REPORT,
    }),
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
      agentIds: listOf(TEXT),
    }),
  ),
});
