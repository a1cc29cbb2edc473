/** Examples of the conditions on overrides, and of the host of a departure (cluster version 14). */
import type { StateRow } from '../../../../../src/common/codec/checkpoint-row.js';
import type { CommandBody } from '../../../../../src/common/model/command.js';
import { asRevision, NO_SESSION } from '../../../../../src/common/model/id-types.js';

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

const CONDITION = { actor: 'ann', reason: '', overrideRevision: 300 };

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
};
