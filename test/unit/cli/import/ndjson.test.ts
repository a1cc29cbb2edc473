/**
 * Tests the NDJSON export format: nodes round-trip without loss, and an invalid line is reported
 * with its line number.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import {
  formatNodeLine,
  type PortableNode,
  parseNodeLine,
  readNodes,
  rebasePath,
} from '../../../../src/cli/import/ndjson.js';

const NODE: PortableNode = {
  path: '/config/limits',
  data: Buffer.from('größer\n'),
  kind: 'persistent',
  ttlMs: 0,
  acl: [],
  version: 3,
  createCount: 42,
};

test.each<Partial<PortableNode>>([
  {},
  { data: Buffer.from([0xff, 0x00, 0x80]) },
  { data: Buffer.alloc(0) },
  { data: null },
  { kind: 'ttl', ttlMs: 5_000 },
  { kind: 'container' },
  { acl: [{ scheme: 'digest', id: 'ann:hash=', permissions: 31 }] },
])('a node round-trips through an NDJSON line: %j', (changes) => {
  const node = { ...NODE, ...changes };
  expect(parseNodeLine(formatNodeLine(node))).toEqual(node);
});

test('UTF-8 data is exported as readable text, and a line with only a path is a valid node', () => {
  expect(formatNodeLine(NODE)).toContain('"data":"größer\\n","encoding":"utf8"');
  expect(parseNodeLine('{"path":"/a"}')).toMatchObject({ path: '/a', version: 0, acl: [] });
});

async function readPathsOrError(...lines: (string | Uint8Array)[]): Promise<string> {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-lines-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const file = join(dir, 'nodes');
  writeFileSync(
    file,
    Buffer.concat(lines.flatMap((line) => [Buffer.from(line), Buffer.from('\n')])),
  );
  try {
    const paths: string[] = [];
    for await (const { node } of readNodes(file)) paths.push(node.path);
    return paths.join(' ');
  } catch (error) {
    return (error as Error).message.slice(file.length);
  }
}

test.each<[string, string | Uint8Array]>([
  ['not JSON', '{"path":"/a"'],
  ['expected a JSON object with a node path', '7'],
  ['path is missing', '{"data":"x"}'],
  ['path must start with /', '{"path":"a"}'],
  ['unknown node field "size"', '{"path":"/a","size":1}'],
  ['version must be >=0, got -1', '{"path":"/a","version":-1}'],
  ['kind must be ("persistent" | "container" | "ttl")', '{"path":"/a","kind":"ephemeral"}'],
  ['data is not base64', '{"path":"/a","data":"*","encoding":"base64"}'],
  ['Expected SCHEME:ID:cdrwa', '{"path":"/a","acl":["anyone"]}'],
  ['createCount is above 9999999999', '{"path":"/a","createCount":10000000000}'],
  ['not UTF-8', Buffer.from([0x22, 0xff, 0x22])],
  ['too large: data has 1048577 bytes', JSON.stringify({ path: '/a', data: 'x'.repeat(1048577) })],
  ['longer than 6356992 bytes', 'x'.repeat(6_500_000)],
])('reports an invalid NDJSON line with its line number: %s', async (_summary, line) => {
  expect(await readPathsOrError('{"path":"/first"}', '', line)).toMatchSnapshot();
});

test('reassembles an NDJSON line that spans several read chunks', async () => {
  const longLine = JSON.stringify({ path: '/b', data: 'y'.repeat(200_000) });
  expect(await readPathsOrError('{"path":"/a"}', longLine, '{"path":"/c"}')).toBe('/a /b /c');
});

test.each([
  ['/a/b', '/a', '/x', '/x/b'],
  ['/a', '/a', '/x', '/x'],
  ['/a/b', '/a', '/', '/b'],
  ['/a', '/a', '/', '/'],
  ['/a', '/', '/x', '/x/a'],
  ['/', '/', '/x', '/x'],
  ['/ab', '/a', '/x', undefined],
])('importing %s from the root %s into %s gives the path %s', (path, from, to, expectedPath) => {
  expect(rebasePath(path, from, to)).toBe(expectedPath);
});
