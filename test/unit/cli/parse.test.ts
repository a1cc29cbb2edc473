import { describe, expect, it } from 'vitest';
import {
  parseCount,
  parseEndpoints,
  parseName,
  parsePolicy,
  parsePort,
  parsePositiveDuration,
  parseTag,
} from '../../../src/cli/parse.js';

describe('options', () => {
  it('take several endpoints, IPv6 in brackets', () => {
    expect(parseEndpoints('a:1, b.example:8655,[::1]:2')).toEqual([
      'a:1',
      'b.example:8655',
      '[::1]:2',
    ]);
  });

  it.each(['', ',', 'host', 'host:', 'host:0', 'host:70000', '::1:8655', 'http://a:1', 'a b:1'])(
    'refuse "%s" as endpoints',
    (text) => {
      expect(() => parseEndpoints(text)).toThrow('HOST:PORT');
    },
  );

  it.each<[string, number | 'auto', string]>([
    ['8080', 8080, 'a number'],
    ['auto', 'auto', 'one that is free'],
    ['$PORT', 3000, 'the environment, where no shell expands it'],
  ])('take the port %s', (text, port) => {
    expect(parsePort(text, { PORT: '3000' })).toBe(port);
  });

  it('ask what a misspelt policy was to be, and end there', () => {
    expect(() => parsePolicy('rund-robin')).toThrowErrorMatchingInlineSnapshot(
      `[InvalidArgumentError: Expected a policy: there is no policy rund-robin; did you mean round-robin?]`,
    );
  });

  it.each(['0', '65536', '-1', '80.5', 'http', ''])('refuse the port "%s"', (text) => {
    expect(() => parsePort(text, {})).toThrow('65535');
  });

  it('say that PORT is missing when it was asked for', () => {
    expect(() => parsePort('$PORT', {})).toThrowErrorMatchingInlineSnapshot(
      `[InvalidArgumentError: PORT is not set to a port number.]`,
    );
  });

  it('collect tags; the value may hold anything', () => {
    expect(parseTag('b=x=y', parseTag('a='))).toEqual({ a: '', b: 'x=y' });
    expect(() => parseTag('novalue')).toThrow('key=value');
    expect(() => parseTag('=v')).toThrow('key=value');
  });

  it('refuse names that are no single segment', () => {
    expect(parseName('web')).toBe('web');
    expect(() => parseName('a/b')).toThrow('/');
    expect(() => parseName('')).toThrowErrorMatchingInlineSnapshot(
      `[InvalidArgumentError: Expected one name, as in web: name must not be empty.]`,
    );
  });

  it('take no timeout that a timer would not wait for: neither none nor weeks', () => {
    expect(parsePositiveDuration('24d')).toBe(24 * 86_400_000);
    expect(() => parsePositiveDuration('0')).toThrowErrorMatchingInlineSnapshot(
      `[InvalidArgumentError: Expected a duration above 0: 500ms, 10s, 2m.]`,
    );
    expect(() => parsePositiveDuration('25d')).toThrow('24d20h');
  });

  it('take whole numbers only', () => {
    expect(parseCount('12')).toBe(12);
    expect(() => parseCount('-1')).toThrowErrorMatchingInlineSnapshot(
      `[InvalidArgumentError: Expected a non-negative integer.]`,
    );
    expect(() => parseCount('1.5')).toThrowErrorMatchingInlineSnapshot(
      `[InvalidArgumentError: Expected a non-negative integer.]`,
    );
  });
});
