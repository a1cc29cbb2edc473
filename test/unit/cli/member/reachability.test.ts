/**
 * Checks that a member detects, from its settings alone, that its peers would dial an address on
 * which it does not listen.
 */
import { expect, test } from 'vitest';
import {
  parseSettings,
  toFlagName,
  validateReachability,
} from '../../../../src/cli/member/config/settings.js';

/**
 * Returns the warning that peers cannot reach a member with these settings, or undefined if they
 * can.
 */
function getReachabilityError(values: Readonly<Record<string, unknown>>): string | undefined {
  const mergedValues = { name: 'r2', 'data-dir': 'r2', insecure: true, ...values };
  const settings = Object.entries(mergedValues).map(([name, value]) => [
    name,
    { value, label: toFlagName(name) },
  ]);
  const parsed = parseSettings(Object.fromEntries(settings));
  return parsed.ok ? validateReachability(parsed.options, true) : parsed.errors.join();
}

test.each([
  ['10.0.0.22', '10.0.0.2:8656', 'it listens on 10.0.0.22 alone: write r2=10.0.0.22:8656 there'],
  ['10.0.0.2', '10.0.0.2:8656', undefined],
  ['fd00::2', '[FD00:0::2]:8656', undefined],
  ['0.0.0.0', '10.0.0.2:8656', undefined],
  ['::', '10.0.0.2:8656', undefined],
  ['10.0.0.22', 'r2.example:8656', undefined],
  ['r2.example', '10.0.0.2:8656', undefined],
  ['127.0.0.1', '10.0.0.2:8656', undefined],
])(
  'checks --listen %s against r2=%s in --initial-members (expected error: %s)',
  (listen, peerAddress, expectedError) => {
    expectReachabilityError(
      { listen, 'initial-members': `r1=10.0.0.1:8656,r2=${peerAddress}` },
      expectedError !== undefined,
    );
  },
);

test.each(['10.0.0.2', '0.0.0.0'])(
  'reports a --peer-port that differs from the port in --initial-members, with --listen %s',
  (listen) => {
    const baseSettings = { listen, 'initial-members': 'r1=10.0.0.1:8656,r2=10.0.0.2:8756' };
    expectReachabilityError({ ...baseSettings, 'peer-port': 8756 }, false);
    expectReachabilityError({ ...baseSettings, 'peer-port': 8656 }, true);
  },
);

function expectReachabilityError(
  values: Readonly<Record<string, unknown>>,
  isRejected: boolean,
): void {
  const error = getReachabilityError(values);
  if (isRejected) expect(error).toMatchSnapshot();
  else expect(error).toBeUndefined();
}

const NAT = { listen: '10.0.0.2', advertise: '203.0.113.2' };

test.each([
  [
    'is forwarded to an initial member',
    { ...NAT, 'initial-members': 'r1=203.0.113.1:8656,r2=203.0.113.2:8656' },
  ],
  ['is used only by clients', { ...NAT, 'initial-members': 'r1=10.0.0.1:8656,r2=10.0.0.2:8656' }],
  ['is forwarded to a joining member', { ...NAT, listen: '127.0.0.1', join: '203.0.113.1:8656' }],
  [
    'is the host name of a joining member',
    { listen: '0.0.0.0', advertise: 'r2.example', join: 'r1.example:8656' },
  ],
])('reports no reachability error when the --advertise address %s', (_description, values) => {
  expect(getReachabilityError(values)).toBeUndefined();
});

test.each([
  [{ ...NAT, 'initial-members': 'r1=10.0.0.1:8656,r2=10.0.0.9:8656' }, 'listens on 10.0.0.2 alone'],
  [{ listen: '0.0.0.0', join: '10.0.0.1:8656' }, 'add --advertise with one that is'],
  [{ advertise: '0.0.0.0', join: '10.0.0.1:8656' }, '--advertise must be an address at which'],
  [{ advertise: '127.0.0.1', join: '10.0.0.1:8656' }, 'peers are given 127.0.0.1:8656'],
])('reports that peers cannot reach a member with the settings %j: %s', (values, _summary) => {
  expect(getReachabilityError(values)).toMatchSnapshot();
});
