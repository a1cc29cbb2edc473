/** Tests what `rollout start` says that it cannot detect, for each mix of callers. */
import { expect, test } from 'vitest';
import { listStartWarnings } from '../../../src/cli/commands/rollout/start-warnings.js';
import { mentioning } from '../../support/assertions/errors.js';
import { INITIAL_ROLLOUT } from '../../support/builders/rollouts.js';

const VERIFY = { requiresVerify: true };
const NO_LATENCY = { limits: { ...INITIAL_ROLLOUT.limits, latencyRatio: 'off' } } as const;
const XDS = { requests: 9, untimed: 9 };

test.each([
  ['SDK callers', { requests: 9 }, {}, []],
  ['enough instances', { requests: 9 }, { oldCount: 6 }, []],
  ['too few instances', { requests: 9 }, { oldCount: 7 }, ['needs 4 healthy']],
  ['no reports', {}, {}, ['no caller of web', 'if only they call']],
  ['no reports and --verify', {}, VERIFY, ['must detect a slower']],
  ['TCP callers', { connects: 9 }, NO_LATENCY, ['the callers of web report only connects']],
  ['SDK and TCP callers', { requests: 9, connects: 9 }, {}, ['some callers']],
  ['xDS callers', XDS, {}, ['no step advances:']],
  ['xDS callers and --verify', XDS, VERIFY, ['must detect a slower']],
  ['xDS callers and no latency limit', XDS, NO_LATENCY, []],
  ['SDK and xDS callers', { requests: 9, untimed: 5 }, {}, ['only for the other callers']],
])('a rollout with %s warns of exactly what it cannot detect', (_, counts, fields, texts) => {
  const calls = { requests: 0, untimed: 0, connects: 0, ...counts };
  expect(
    listStartWarnings('web', { ...INITIAL_ROLLOUT, oldCount: 1, ...fields }, 3, calls),
  ).toEqual(texts.map((text) => mentioning(text)));
});
