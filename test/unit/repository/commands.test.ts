/**
 * Checks every `rollcall` command line in the documents, alerts, dashboards, deployment files, web
 * UI and error hints with the CLI's parser. Write `…` in a command that is incomplete on purpose.
 */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { expect, test } from 'vitest';
import { createChecker } from '../../support/cli/command-line-checker.js';
import { findCommandLines } from '../../support/cli/command-lines.js';

const ROOT = new URL('../../../', import.meta.url);
const read = (path: string) => readFileSync(new URL(path, ROOT), 'utf8');
const listFiles = (dir: string) =>
  readdirSync(new URL(dir, ROOT), { recursive: true, encoding: 'utf8' })
    .map((name) => `${dir}/${name}`)
    .filter(
      (path) =>
        !/\.(png|gif|webp)$|node_modules/.test(path) && statSync(new URL(path, ROOT)).isFile(),
    );

const lines = [
  ...readdirSync(ROOT).filter((name) => name.endsWith('.md')),
  ...['docs', 'cluster', 'proto', 'src'].flatMap(listFiles),
  'sdk/go/README.md',
  'sdk/python/README.md',
].flatMap((path) => {
  const text = read(path);
  if (!/rollcall\s|formatCommand/.test(text)) return [];
  return findCommandLines(path, text).map((line) => ({ ...line, path }));
});
const check = await createChecker();

test('every command line is accepted by the parser', async () => {
  const errors: string[] = [];
  for (const line of lines) {
    const error = await check(line);
    if (error !== undefined) errors.push(`${line.path}: ${line.words.join(' ')}: ${error}`);
  }
  expect(errors).toEqual([]);
});

test.each([
  ['README.md', 3],
  ['docs/guides', 100],
  ['docs/operations', 100],
  ['cluster/prometheus', 10],
  ['cluster/grafana/dashboards', 3],
  ['cluster/systemd', 3],
  ['src/cli', 100],
  ['src/ui', 25],
])('the search finds the command lines in %s', (prefix, minimum) => {
  expect(lines.filter(({ path }) => path.startsWith(prefix)).length).toBeGreaterThanOrEqual(
    minimum,
  );
});

test.each([
  ['a.md', 'Run `rollcall tree\nlisst`.', 'unknown command'],
  ['a.md', 'See `rollcall drain --hots`.', 'unknown option'],
  ['a.md', 'Run `rollcall drain SERVICE/ID`.', '--reason is required'],
  ['a.md', '  ```sh\n  a=$(rollcall status \\\n -o xml)\n  ```', 'Allowed choices'],
  ['a.md', '```sh\ntrue && rollcall instances\n```', 'missing required argument'],
  ['a.yaml', 'step: "Run `rollcall recover {{ $labels.dir }}`."', '--to'],
  ['a.service', 'ExecStart=/usr/bin/rollcall serve --nmae r1', 'unknown option'],
  ['a.ts', "hint = 'run `rollcall access ' +\n  'mode closed`';", 'Allowed choices'],
  ['a.tsx', '<code>rollcall why {name} now</code>', 'too many arguments'],
  ['a.tsx', "formatCommand(['why', name], { reason })", 'unknown option'],
])('the check finds the mistake in %s: %j', async (path, text, expected) => {
  const [line] = findCommandLines(path, text);
  expect(await check(line!)).toContain(expected);
});

test('no example or deployment file combines TLS certificates with --insecure', () => {
  const files = ['cluster/systemd/member.env', 'cluster/helm/templates/members.yaml'];
  const examples = [...lines.map(({ words }) => words.join(' ')), ...files.map(read)];
  const tlsExamples = examples.filter((text) => /tls[-_]/i.test(text));
  expect(tlsExamples.length).toBeGreaterThan(files.length);
  expect(tlsExamples.filter((text) => /insecure/i.test(text))).toEqual([]);
});
