/** The golden examples of checks that are repeated after a drain. */
import type { StateRow } from '../../../../../src/common/codec/checkpoint-row.js';
import type { CommandBody } from '../../../../../src/common/model/command.js';
import { asRevision } from '../../../../../src/common/model/id-types.js';

const CHECK = { id: 'db', kind: 'tcp', output: '' } as const;

export const RECHECK_ROWS: Readonly<Record<string, StateRow>> = {
  'the extension of an instance that awaits a recheck': {
    table: 'extension',
    path: '/services/web/vm-10-80',
    extension: {
      health: {
        checks: [{ ...CHECK, status: 'critical', since: 1_000, pending: true, recheckRevision: 0 }],
        maintenance: [],
        annotations: { recheckRevision: '9' },
        revision: asRevision(9),
      },
      definitions: new Map(),
      writes: new Map([['db', { revision: asRevision(8) }]]),
    },
  },
};

export const RECHECK_BODIES: Readonly<Record<string, CommandBody>> = {
  'the result of a recheck': {
    kind: 'putCheck',
    service: 'web',
    id: 'vm-1-80',
    incarnation: asRevision(7),
    check: { ...CHECK, status: 'passing', recheckRevision: 300 },
  },
};
