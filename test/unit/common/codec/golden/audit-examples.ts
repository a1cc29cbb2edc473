/** Examples of the rows of the audit log. */
import type { StateRow } from '../../../../../src/common/codec/checkpoint-row.js';
import { asRevision } from '../../../../../src/common/model/id-types.js';

const TIME = 1_790_000_000_000;

export const AUDIT_ROWS: Readonly<Record<string, StateRow>> = {
  'an audit entry': {
    table: 'audit',
    revision: asRevision(61),
    time: TIME,
    action: 'drain',
    subject: 'web/vm-1-80',
    actor: 'ann',
    reason: 'disk',
  },
  'an audit entry with old and new values': {
    table: 'audit',
    revision: asRevision(62),
    time: TIME,
    action: 'settings',
    subject: 'web',
    actor: 'ann',
    reason: '',
    changes: 'policy: p2c → random',
  },
  'an audited deletion': {
    table: 'audit',
    revision: asRevision(900),
    time: TIME,
    action: 'delete',
    subject: '/locks/report',
    actor: 'ann',
    reason: 'stuck',
    changes: 'taken from report',
    otherNodes: 2,
  },
};
