/** Examples of a session's delegator: in its label (cluster version 14), and as a field (15). */
import type { StateRow } from '../../../../../src/common/codec/checkpoint-row.js';
import type { CommandBody } from '../../../../../src/common/model/command.js';
import { asMemberId, asRevision, asSessionId } from '../../../../../src/common/model/id-types.js';

const SESSION = {
  secretHash: new Uint8Array(32).fill(0x12),
  timeoutMs: 10_000,
  graceMs: 0,
  label: 'agent vm-1 for group:corp:web%20team jwt:corp:ann as of 30',
};
const IN_LABEL = { identities: ['group:corp:web team', 'jwt:corp:ann'], revision: 30 };
const IN_FIELD = { ...IN_LABEL, identities: ['group:corp:staff', ...IN_LABEL.identities] };

const ROW = {
  table: 'session',
  ...SESSION,
  epoch: 1,
  detached: false,
  lastSeq: 0,
  lastRevision: asRevision(54),
  openedTime: 1_000,
  member: asMemberId('00000000000000aa'),
  namespace: '',
  quotaKey: 'token:agent',
  identities: ['token:agent'],
  window: [],
} as const;

export const DELEGATOR_ROWS: Readonly<Record<string, StateRow>> = {
  'a session with a delegator in its label': { ...ROW, id: asSessionId(43), delegator: IN_LABEL },
  'a session with a delegator field': { ...ROW, id: asSessionId(44), delegator: IN_FIELD },
};

export const DELEGATOR_BODIES: Readonly<Record<string, CommandBody>> = {
  'an open with a delegator in its label': { kind: 'openSession', ...SESSION, delegator: IN_LABEL },
  'an open with a delegator field': { kind: 'openSession', ...SESSION, delegator: IN_FIELD },
};
