/** Eureka clients compute `apps__hashcode` themselves and refetch everything on a mismatch. */

import { expect, test } from 'vitest';
import { systemTime } from '../../../../src/common/lib/time/system-clock.js';
import {
  encodeApplications,
  type Format,
} from '../../../../src/protocols/eureka/response-encoders.js';
import { instance } from '../../../support/builders/instance.js';
import { createLease } from '../../../support/protocols/response-lease.js';

/**
 * Instance states by service. They are listed so that only an alphabetical sort gives the expected
 * hashcode: insertion order, its reverse, and sorting by count or by state all give a different
 * one.
 */
const STATES = {
  web: ['STARTING', 'UP', 'DOWN', 'UP'],
  api: ['DRAINING', 'UP', 'DOWN'],
} as const;
const HASHCODE = 'DOWN_2_OUT_OF_SERVICE_1_STARTING_1_UP_3_';

test.each<[Format, string]>([
  ['json', `"apps__hashcode":"${HASHCODE}"`],
  ['xml', `<apps__hashcode>${HASHCODE}</apps__hashcode>`],
])(
  'apps__hashcode in %s counts all applications by status, alphabetically',
  async (format, field) => {
    const services = new Map(
      Object.entries(STATES).map(([service, states]) => [
        service,
        states.map((state, i) => instance({ service, id: `${service}-${i}`, state })),
      ]),
    );
    const body = await encodeApplications(
      { services, versionPolicies: new Map(), lastChangeRevision: 1 },
      format,
      systemTime,
      createLease(),
    );
    expect(body.toString()).toContain(field);
  },
);
