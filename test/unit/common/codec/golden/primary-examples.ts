/** The examples of the rows that remember earlier primaries and replicas, in key order. */
import type { StateRow } from '../../../../../src/common/codec/checkpoint-row.js';
import { asRevision } from '../../../../../src/common/model/id-types.js';

export const PRIMARY_ROWS: Readonly<Record<string, StateRow>> = {
  'former primaries': {
    table: 'formerPrimaries',
    path: '/services/db',
    lastHolder: 'c',
    superseded: ['a', 'b'],
  },
  'tag history': {
    table: 'tagHistory',
    path: '/services/db',
    revision: asRevision(118),
    registrations: [
      { id: 'a', registeredAt: 1_700_000_000_000, hadTag: true },
      { id: 'b', registeredAt: 0, hadTag: false },
    ],
  },
};
