import { describe, expect, it } from 'vitest';
import { describeFailure, EXIT, Exit, UsageError } from '../../../src/cli/errors.js';
import { ERROR_CODES, RollcallError } from '../../../src/common/model/errors.js';

const ENDPOINT = '127.0.0.1:8655';

describe('CLI error reporting', () => {
  it.each(ERROR_CODES)(
    'error code %s produces a message, a hint and a non-zero exit code',
    (code) => {
      const failure = describeFailure(new RollcallError(code, 'because'), ENDPOINT);
      expect(failure.message).not.toBe('');
      expect(failure.hint).not.toBe('');
      expect(failure.exitCode).toBeGreaterThan(0);
    },
  );

  it('an UNAVAILABLE error names the endpoint and suggests `rollcall dev` and ROLLCALL_ENDPOINTS', () => {
    const failure = describeFailure(new RollcallError('UNAVAILABLE', 'refused'), ENDPOINT);
    expect(failure.message).toContain(ENDPOINT);
    expect(failure.hint).toContain('rollcall dev');
    expect(failure.hint).toContain('ROLLCALL_ENDPOINTS');
    expect(failure.exitCode).toBe(EXIT.noQuorum);
  });

  it('NO_QUORUM exits with 3, TIMEOUT with 124 and other errors with 1', () => {
    expect(describeFailure(new RollcallError('NO_QUORUM', 'x'), ENDPOINT).exitCode).toBe(3);
    expect(describeFailure(new RollcallError('TIMEOUT', 'x'), ENDPOINT).exitCode).toBe(124);
    expect(describeFailure(new RollcallError('ID_IN_USE', 'x'), ENDPOINT).exitCode).toBe(1);
  });

  it('suggests --ca instead of a token when a member requires TLS', () => {
    const error = new RollcallError('UNAUTHENTICATED', 'x', { reason: 'TLS_REQUIRED' });
    expect(describeFailure(error, ENDPOINT).hint).toContain('--ca');
    const unknownTokenError = new RollcallError('UNAUTHENTICATED', 'this token is not known here');
    expect(describeFailure(unknownTokenError, ENDPOINT).hint).toContain('rollcall access token');
  });

  it('a DENIED error suggests setting a token only if the client presented none', () => {
    const hintFor = (identity: string) =>
      describeFailure(
        new RollcallError(
          'DENIED',
          `not permitted: ${identity} does not have the permission "read *"`,
        ),
        ENDPOINT,
      ).hint;
    expect(hintFor('ip:127.0.0.1')).toContain('ROLLCALL_TOKEN');
    expect(hintFor('anonymous')).toContain('ROLLCALL_TOKEN');
    expect(hintFor('token:web')).toContain('rollcall access grant');
  });

  it('the hint for a NO_NODE error suggests `rollcall tree list` unless the command supplies its own', () => {
    const { hint } = describeFailure(new RollcallError('NO_NODE', 'x'), ENDPOINT);
    expect(hint).toContain('rollcall tree list');
  });

  it('an error with an unknown outcome says that the write may have been applied', () => {
    const error = new RollcallError('TIMEOUT', 'no answer', { outcome: 'unknown' });
    expect(describeFailure(error, ENDPOINT).message).toMatchInlineSnapshot(
      `"TIMEOUT: no answer (it may have been applied)"`,
    );
  });

  it('an unknown error code from a newer member exits with 1', () => {
    const error = new RollcallError('FROM_THE_FUTURE' as 'INTERNAL', 'x');
    expect(describeFailure(error, ENDPOINT).exitCode).toBe(1);
  });

  it('the CLI exits with 2 for a usage error, and with the given code when a command ends with an explicit exit code', () => {
    expect(describeFailure(new UsageError('no', 'do'), ENDPOINT)).toEqual({
      message: 'no',
      hint: 'do',
      exitCode: 2,
    });
    expect(describeFailure(new Exit(137), ENDPOINT).exitCode).toBe(137);
  });
});
