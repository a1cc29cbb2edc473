/**
 * Tests the parsers of operator command arguments. Invalid input is rejected with the expected
 * format.
 */
import { describe, expect, it } from 'vitest';
import {
  describeAcl,
  parseAclEntry,
  parseDurationOrForever,
  parseInstanceName,
  parseInstanceNames,
  parseNewPath,
  parsePath,
  parseSessionId,
  parseSizeOption,
  parseVersion,
} from '../../../../src/cli/parse.js';
import { describeSession } from '../../../../src/format/names.js';

describe('SERVICE/ID', () => {
  it('is a service and an id', () => {
    expect(parseInstanceName('web/a-8080')).toEqual({ service: 'web', id: 'a-8080' });
  });

  it.each(['web', 'web/', '/a', 'a/b/c', '', 'web/.'])(
    '%j is none, and the form is named',
    (text) => {
      expect(() => parseInstanceName(text)).toThrow('SERVICE/ID');
    },
  );
});

describe('the id of a session', () => {
  it('is read as it is shown, and in decimal', () => {
    expect(describeSession(332)).toBe('0x14c');
    expect(parseSessionId('0x14c')).toBe(332);
    expect(parseSessionId('332')).toBe(332);
  });

  it.each(['0', '0x', '-1', '14c', '0x20000000000000', '1.5', ''])('%j is none', (text) => {
    expect(() => parseSessionId(text)).toThrow('0x14c');
  });
});

describe('an entry of an access list', () => {
  it.each([
    ['world:anyone:r', { scheme: 'world', id: 'anyone', permissions: 1 }],
    ['auth::cdrwa', { scheme: 'auth', id: '', permissions: 31 }],
    ['digest:ann:kZ5+=:rw', { scheme: 'digest', id: 'ann:kZ5+=', permissions: 3 }],
    ['ip:2001:db8::1:a', { scheme: 'ip', id: '2001:db8::1', permissions: 16 }],
  ])('%s is read, and shown as it was given', (text, entry) => {
    const [parsed] = parseAclEntry(text);
    expect(parsed).toEqual(entry);
    expect(describeAcl([entry])).toEqual([text]);
  });

  it('follows those given before it', () => {
    expect(parseAclEntry('world:anyone:r', parseAclEntry('auth::a'))).toHaveLength(2);
  });

  it.each(['world:anyone', 'world:anyone:', 'world:anyone:x', ':a:r', 'r'])(
    '%j is none',
    (text) => {
      expect(() => parseAclEntry(text)).toThrow('cdrwa');
    },
  );
});

describe('other values', () => {
  it('paths are absolute; only a new one may leave its last part to the digits', () => {
    expect(parsePath('/a/b')).toBe('/a/b');
    expect(() => parsePath('a')).toThrowErrorMatchingInlineSnapshot(
      `[InvalidArgumentError: Expected a path, as in /services/web: path must start with /.]`,
    );
    expect(() => parsePath('/a/')).toThrowErrorMatchingInlineSnapshot(
      `[InvalidArgumentError: Expected a path, as in /services/web: path must not end with /.]`,
    );
    expect(parseNewPath('/a/')).toBe('/a/');
    expect(() => parseNewPath('a/')).toThrowErrorMatchingInlineSnapshot(
      `[InvalidArgumentError: Expected a path, as in /locks/a: path must start with /.]`,
    );
  });

  it('an instance that is named twice is meant once', () => {
    const names = parseInstanceNames(
      'web/a',
      parseInstanceNames('web/b', parseInstanceNames('web/a')),
    );
    expect(names.map(({ id }) => id)).toEqual(['a', 'b']);
  });

  it('spans are durations or forever', () => {
    expect(parseDurationOrForever('10m')).toBe(600_000);
    expect(parseDurationOrForever('10')).toBe(10_000);
    expect(parseDurationOrForever('forever')).toBe('forever');
    for (const text of ['0', '-1', 'ever', '3651d'])
      expect(() => parseDurationOrForever(text)).toThrow('forever');
  });

  it('sizes and versions are numbers', () => {
    expect(parseSizeOption('10M')).toBe(10 * 1024 * 1024);
    expect(() => parseSizeOption('0')).toThrowErrorMatchingInlineSnapshot(
      `[InvalidArgumentError: Expected a size above 0: 500, 64K, 10M, 1G.]`,
    );
    expect(parseVersion('0')).toBe(0);
    expect(() => parseVersion('-1')).toThrowErrorMatchingInlineSnapshot(
      `[InvalidArgumentError: Expected a version: a non-negative integer.]`,
    );
  });
});
