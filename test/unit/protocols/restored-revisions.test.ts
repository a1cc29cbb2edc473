/** Tests that the APIs accept the large revisions that they issue after a restore. */
import { expect, test } from 'vitest';
import {
  parseWriteCondition,
  type Request,
  toEtag,
} from '../../../src/protocols/http/routes/request-params.js';
import { parseLastEventId } from '../../../src/protocols/http/routes/sse-format.js';
import { parseVersion } from '../../../src/protocols/xds/versions.js';
import { firstIndexAfter } from '../../../src/server/member/disaster-recovery/surviving-data-dir.js';

const withHeader = (name: string, value: string) =>
  ({ req: { header: (key: string) => (key === name ? value : undefined) } }) as unknown as Request;

test.each<[string, (revision: number) => unknown]>([
  ['last-event-id', (n) => parseLastEventId(withHeader('last-event-id', `c.2:${n}`))?.revision],
  ['if-match', (n) => parseWriteCondition(withHeader('if-match', toEtag(n)))],
  ['an xDS version', (n) => parseVersion(`c.2:${n}`)?.revision],
])('%s accepts a revision from after a restore', (_, roundTrip) => {
  for (const revision of [firstIndexAfter(1, Date.UTC(2026, 0)), Number.MAX_SAFE_INTEGER])
    expect(roundTrip(revision)).toBe(revision);
});
