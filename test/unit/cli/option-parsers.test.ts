import { describe, expect, it } from 'vitest';
import {
  parseCount,
  parseEndpoints,
  parseName,
  parsePolicy,
  parsePort,
  parsePositiveDuration,
  parseTag,
} from '../../../src/cli/option-parsers.js';

describe('CLI option parsers', () => {
  it('parses a comma-separated list of endpoints, with IPv6 addresses in brackets', () => {
    expect(parseEndpoints('a:1, b.example:8655,[::1]:2')).toEqual([
      'a:1',
      'b.example:8655',
      '[::1]:2',
    ]);
  });

  it.each(['', ',', 'host', 'host:', 'host:0', 'host:70000', '::1:8655', 'http://a:1', 'a b:1'])(
    'rejects "%s" as an endpoint list',
    (text) => {
      expect(() => parseEndpoints(text)).toThrow('HOST:PORT');
    },
  );

  it.each<[string, number | 'auto', string]>([
    ['8080', 8080, 'a number'],
    ['auto', 'auto', 'one that is free'],
    ['$PORT', 3000, 'the environment, where no shell expands it'],
  ])('accepts %s as a port option', (text, port) => {
    expect(parsePort(text, { PORT: '3000' })).toBe(port);
  });

  it('rejects a misspelled balancing policy and suggests the closest name', () => {
    expect(() => parsePolicy('rund-robin')).toThrowErrorMatchingInlineSnapshot(
      `[InvalidArgumentError: Expected a policy: unknown policy rund-robin; did you mean round-robin?]`,
    );
  });

  it.each(['0', '65536', '-1', '80.5', 'http', ''])('rejects "%s" as a port option', (text) => {
    expect(() => parsePort(text, {})).toThrow('65535');
  });

  it('rejects the port $PORT when the PORT variable is not set', () => {
    expect(() => parsePort('$PORT', {})).toThrowErrorMatchingInlineSnapshot(
      `[InvalidArgumentError: PORT is not set to a port number.]`,
    );
  });

  it('collects repeated key=value tags, allowing values that are empty or contain "="', () => {
    expect(parseTag('b=x=y', parseTag('a='))).toEqual({ a: '', b: 'x=y' });
    expect(() => parseTag('novalue')).toThrow('key=value');
    expect(() => parseTag('=v')).toThrow('key=value');
  });

  it('rejects a name that is empty or contains a slash', () => {
    expect(parseName('web')).toBe('web');
    expect(() => parseName('a/b')).toThrow('/');
    expect(() => parseName('')).toThrowErrorMatchingInlineSnapshot(
      `[InvalidArgumentError: Expected one name, as in web: name must not be empty.]`,
    );
  });

  it('rejects a timeout of zero or above the timer limit of about 24 days', () => {
    expect(parsePositiveDuration('24d')).toBe(24 * 86_400_000);
    expect(() => parsePositiveDuration('0')).toThrowErrorMatchingInlineSnapshot(
      `[InvalidArgumentError: Expected a duration above 0: 500ms, 10s, 2m.]`,
    );
    expect(() => parsePositiveDuration('25d')).toThrow('24d20h');
  });

  it('rejects a count that is negative or fractional', () => {
    expect(parseCount('12')).toBe(12);
    expect(() => parseCount('-1')).toThrowErrorMatchingInlineSnapshot(
      `[InvalidArgumentError: Expected a non-negative integer.]`,
    );
    expect(() => parseCount('1.5')).toThrowErrorMatchingInlineSnapshot(
      `[InvalidArgumentError: Expected a non-negative integer.]`,
    );
  });
});
