/**
 * Differential test: a generated exchange gives the same bytes and events through each integration
 * and the proxy as with the plain client, also if its first attempt is refused.
 */
import { test } from 'vitest';
import {
  compareWithPlainClient,
  DIFFERENTIAL_ROWS,
} from '../../../../support/integrations/http/differential.js';
import { propertyRuns, sampleRows } from '../../../../support/runner/property-runs.js';

test.each(sampleRows(DIFFERENTIAL_ROWS, 2))(
  '%s behaves as the plain client if its first instance is %s',
  (name, first) => compareWithPlainClient(name, first, { numRuns: propertyRuns(120) }),
);
