/** Examples of the conditions on commands, and of the host of a departure (cluster versions 14, 15). */
import type { StateRow } from '../../../../../src/common/codec/checkpoint-row.js';
import type { CommandBody } from '../../../../../src/common/model/command.js';
import { asRevision, asSessionId, NO_SESSION } from '../../../../../src/common/model/id-types.js';

export const OPERATOR_ROWS: Readonly<Record<string, StateRow>> = {
  'a departure from a named host': {
    table: 'departure',
    service: 'web',
    id: 'vm-1-80',
    revision: asRevision(61),
    ordinal: 0,
    time: 1_000,
    reason: 'deregistered',
    address: '10.0.0.1',
    port: 80,
    sequence: 4,
    createRevision: asRevision(3),
    incarnation: asRevision(7),
    session: NO_SESSION,
    timeoutMs: 0,
    graceMs: 0,
    member: '',
    actor: 'ann',
    actorReason: '',
    host: 'vm-1',
  },
};

const AUTHOR = { actor: 'ann', reason: '' };
const CONDITION = { ...AUTHOR, overrideRevision: 300 };

export const OPERATOR_BODIES: Readonly<Record<string, CommandBody>> = {
  'a conditional undrain': {
    kind: 'setOverride',
    service: 'web',
    id: 'vm-1-80',
    action: 'lift',
    until: 0,
    ...CONDITION,
  },
  'a conditional undrain of a host': { kind: 'undrainHost', host: 'vm-1', ...CONDITION },
  'a conditional drain of a host': {
    kind: 'drainHost',
    host: 'vm-1',
    until: 0,
    force: false,
    ...CONDITION,
  },
  'a conditional removal of a host': { kind: 'removeHost', host: 'vm-1', ...CONDITION },
  'a conditional promotion': {
    kind: 'promote',
    service: 'db',
    id: 'b',
    expectedPrimary: 'a',
    ...AUTHOR,
  },
  'a conditional revocation': {
    kind: 'revokeSession',
    session: asSessionId(7),
    nodesRevision: 300,
    ...AUTHOR,
  },
  'a conditional grant': {
    kind: 'setRule',
    name: 'cert:ann',
    rule: { kind: 'holder', roles: ['caller', 'flags'] },
    expectedRoles: ['caller'],
    ...AUTHOR,
  },
};
