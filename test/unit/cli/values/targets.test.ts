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
} from '../../../../src/cli/option-parsers.js';
import { describeSession } from '../../../../src/common/format/addresses-and-ids.js';

describe('SERVICE/ID', () => {
  it('parses SERVICE/ID into a service name and an instance ID', () => {
    expect(parseInstanceName('web/a-8080')).toEqual({ service: 'web', id: 'a-8080' });
  });

  it.each(['web', 'web/', '/a', 'a/b/c', '', 'web/.'])(
    'rejects %j as an instance name and shows the SERVICE/ID format',
    (text) => {
      expect(() => parseInstanceName(text)).toThrow('SERVICE/ID');
    },
  );
});

describe('session ID parsing', () => {
  it('parses a session ID in its displayed hex form and in decimal', () => {
    expect(describeSession(332)).toBe('0x14c');
    expect(parseSessionId('0x14c')).toBe(332);
    expect(parseSessionId('332')).toBe(332);
  });

  it.each(['0', '0x', '-1', '14c', '0x20000000000000', '1.5', ''])(
    'rejects %j as a session ID',
    (text) => {
      expect(() => parseSessionId(text)).toThrow('0x14c');
    },
  );
});

describe('ACL entry parsing', () => {
  it.each([
    ['world:anyone:r', { scheme: 'world', id: 'anyone', permissions: 1 }],
    ['auth::cdrwa', { scheme: 'auth', id: '', permissions: 31 }],
    ['digest:ann:kZ5+=:rw', { scheme: 'digest', id: 'ann:kZ5+=', permissions: 3 }],
    ['ip:2001:db8::1:a', { scheme: 'ip', id: '2001:db8::1', permissions: 16 }],
  ])('the ACL entry %s round-trips through parsing and formatting', (text, entry) => {
    const [parsed] = parseAclEntry(text);
    expect(parsed).toEqual(entry);
    expect(describeAcl([entry])).toEqual([text]);
  });

  it('a repeated ACL option appends to the earlier entries', () => {
    expect(parseAclEntry('world:anyone:r', parseAclEntry('auth::a'))).toHaveLength(2);
  });

  it.each(['world:anyone', 'world:anyone:', 'world:anyone:x', ':a:r', 'r'])(
    'rejects %j as an ACL entry',
    (text) => {
      expect(() => parseAclEntry(text)).toThrow('cdrwa');
    },
  );
});

describe('other argument parsers', () => {
  it('a path must be absolute, and only a path for a new sequential node may end with a slash', () => {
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

  it('a repeated instance name is deduplicated', () => {
    const names = parseInstanceNames(
      'web/a',
      parseInstanceNames('web/b', parseInstanceNames('web/a')),
    );
    expect(names.map(({ id }) => id)).toEqual(['a', 'b']);
  });

  it('the duration of a drain or block must be positive or "forever"', () => {
    expect(parseDurationOrForever('10m')).toBe(600_000);
    expect(parseDurationOrForever('10')).toBe(10_000);
    expect(parseDurationOrForever('forever')).toBe('forever');
    for (const text of ['0', '-1', 'ever', '3651d'])
      expect(() => parseDurationOrForever(text)).toThrow('forever');
  });

  it('a size must be positive, and a node version must be a non-negative integer', () => {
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
