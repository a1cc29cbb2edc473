import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  childPath,
  compareNames,
  comparePaths,
  isWithin,
  lastPathSegment,
  parentPath,
  validateName,
  validatePath,
} from '../../../../src/common/model/path.js';

describe('path validation', () => {
  it.each([
    ['/', 'the root'],
    ['/a', 'one segment'],
    ['/a/b.c/…', 'dots inside and beyond ASCII'],
    ['/...', 'three dots are a name'],
    ['/.a', 'a leading dot is a name'],
    ['/ a', 'spaces are names'],
    ['/\uf900', 'first character after the private use area'],
    ['/\uffef', 'last character before the specials block'],
    [`/${'a'.repeat(4095)}`, 'exactly 4 KiB'],
  ])('accepts the path %j: %s', (path) => {
    expect(validatePath(path)).toBeUndefined();
  });

  it.each([
    ['', 'empty'],
    ['a', 'not absolute'],
    ['/a/', 'trailing slash'],
    ['//', 'path must not contain //'],
    ['/a//b', 'empty segment inside'],
    ['/.', 'relative'],
    ['/a/..', 'relative at the end'],
    ['/a/./b', 'relative inside'],
    ['/a\u0000', 'null'],
    ['/a\u001f', 'control'],
    ['/a\u007f', 'delete'],
    ['/a\u009f', 'C1 control character'],
    ['/\ud83d\ude00', 'a surrogate pair'],
    ['/\ud800', 'a lone surrogate'],
    ['/\ue000', 'private use'],
    ['/\uf8ff', 'end of private use'],
    ['/\ufff0', 'specials'],
    ['/\uffff', 'not a character'],
    [`/${'a'.repeat(4096)}`, 'one byte too long'],
    [`/${'é'.repeat(2048)}`, 'too long in bytes, not in characters'],
  ])('rejects the path %j: %s', (path) => {
    expect(validatePath(path)).toBeTypeOf('string');
  });

  it('the path of a sequential node may end in a segment that only its suffix makes valid', () => {
    expect(validatePath('/a/', true)).toBeUndefined();
    expect(validatePath('/', true)).toBeUndefined();
    expect(validatePath('/a/.', true)).toBeUndefined();
    expect(validatePath('//', true)).toBeTypeOf('string');
    expect(validatePath('/./', true)).toBeTypeOf('string');
  });

  it('the path of a sequential node must leave room for its suffix within the length limit', () => {
    expect(validatePath(`/${'a'.repeat(4090)}`, true)).toBeTypeOf('string');
  });

  it('computes the parent, the name and a child of a path', () => {
    expect(parentPath('/')).toBeUndefined();
    expect(parentPath('/a')).toBe('/');
    expect(parentPath('/a/b')).toBe('/a');
    expect(lastPathSegment('/a/b')).toBe('b');
    expect(childPath('/', 'a')).toBe('/a');
    expect(childPath('/a', 'b')).toBe('/a/b');
  });

  it('a path is within itself and its ancestors, but not within a path that is only a string prefix', () => {
    expect(isWithin('/a/b', '/a')).toBe(true);
    expect(isWithin('/a', '/a')).toBe(true);
    expect(isWithin('/ab', '/a')).toBe(false);
    expect(isWithin('/ab', '/')).toBe(true);
  });
});

describe('name validation', () => {
  it.each(['', '.', '..', 'a/b', 'a\u0000', '\ud800', 'a'.repeat(256)])(
    'rejects %j as a name',
    (name) => {
      expect(validateName(name)).toBeTypeOf('string');
    },
  );

  it('accepts typical service names and instance IDs', () => {
    for (const name of ['web', 'host-1-8080', '10.0.0.1-80', 'é']) {
      expect(validateName(name)).toBeUndefined();
    }
  });
});

describe('the order of paths', () => {
  const name = fc
    .string({ unit: 'binary', minLength: 1, maxLength: 6 })
    .filter((text) => validateName(text) === undefined);
  const path = fc.array(name, { maxLength: 5 }).map((names) => `/${names.join('/')}`);

  it('names sort by their UTF-8 bytes', async () => {
    await fc.assert(
      fc.property(name, name, (a, b) => {
        expect(Math.sign(compareNames(a, b))).toBe(
          Math.sign(Buffer.compare(Buffer.from(a), Buffer.from(b))),
        );
      }),
    );
  });

  it('paths sort segment by segment', async () => {
    const compareBySegments = (a: string, b: string): number => {
      const [x, y] = [a, b].map((p) => (p === '/' ? [] : p.slice(1).split('/')));
      for (let i = 0; i < Math.min(x!.length, y!.length); i++) {
        const order = compareNames(x![i]!, y![i]!);
        if (order !== 0) return order;
      }
      return x!.length - y!.length;
    };
    await fc.assert(
      fc.property(path, path, (a, b) => {
        expect(Math.sign(comparePaths(a, b))).toBe(Math.sign(compareBySegments(a, b)));
      }),
    );
  });
});
