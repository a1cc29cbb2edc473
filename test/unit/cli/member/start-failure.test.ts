/**
 * Checks that a member that cannot listen reports the address and the flag to change, however the
 * underlying error was wrapped.
 */
import { expect, test } from 'vitest';
import type { Exit } from '../../../../src/cli/errors.js';
import { toStartFailure } from '../../../../src/cli/member/start-failure.js';
import { RollcallError } from '../../../../src/common/model/errors.js';
import { LISTENERS } from '../../../../src/protocols/listener-definitions.js';
import { mentioning } from '../../../support/assertions/errors.js';

const protocols = Object.fromEntries(
  LISTENERS.map((definition, i) => [
    definition.name,
    { ...definition, listen: `h:${i + 1}`, address: 'elsewhere:1' },
  ]),
);
const MEMBER_OPTIONS = { protocols, dataDir: '/data' };

test.each([
  ['REMOVED', 4],
  ['WRONG_MEMBER', 4],
  ['WRONG_CLUSTER', 4],
  ['NEWER_VERSION', 1],
] as const)(
  'a start failure with %s exits with code %d, which tells supervisors whether to restart the member',
  (code, exitCode) => {
    expect(toStartFailure(new RollcallError(code, 'so it is'), MEMBER_OPTIONS)).toMatchObject({
      code: exitCode,
    });
  },
);

test('a start failure caused by invalid settings suggests `rollcall config check`, not the command help', () => {
  const error = new RollcallError('INVALID_ARGUMENT', '/etc/r1.crt is not there');
  const hint = expect.stringContaining('rollcall config check');
  expect(toStartFailure(error, MEMBER_OPTIONS)).toMatchObject({
    code: 2,
    message: error.message,
    hint,
  });
});

test.each([
  ['EADDRINUSE', '--peer-port'],
  ['EACCES', '--peer-port'],
  ['EADDRNOTAVAIL', '--listen'],
])('a listen error %s names the address and the flag to change', (code, flag) => {
  const cause = new Error(`listen ${code}: as the system says it`);
  const wrapped = new RollcallError('UNAVAILABLE', 'peer address h:2: taken', { cause });
  const systemErrors = ['listen', 'bind'].map((syscall) => new Error(`${syscall} ${code} h:2`));
  for (const error of [wrapped, ...systemErrors]) {
    const failure = toStartFailure(error, MEMBER_OPTIONS);
    expect(failure).toMatchObject({ code: 1, message: mentioning('h:2'), hint: mentioning(flag) });
    const { message, hint } = failure as Exit;
    expect({ message, hint }).toMatchSnapshot();
  }
});
