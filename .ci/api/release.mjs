/**
 * Compares the public API with that of the latest release, which release/ records. A break passes
 * only if the changelog has its upgrade step. Each exported function takes the root of a built
 * checkout, and returns a description of what failed, or undefined.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { listProtobufBreaks, writeImage } from './protobuf.mjs';
import { BASELINE_DIR, readReports } from './sdk-reports.mjs';
import { listTypeFacts } from './type-facts.mjs';

/** One line for each fact on which programs may rely: a name, a tab, and what holds for it. */
const FACTS_FILE = '.ci/api/release/facts.tsv';
const IMAGE_FILE = '.ci/api/release/rollcall.binpb';

const read = (root, path) => readFileSync(join(root, path), 'utf8');

export async function checkRelease(root) {
  const facts = new Set(await listFacts(root));
  const lostFacts = read(root, FACTS_FILE)
    .split('\n')
    .filter((line) => line !== '' && !facts.has(line))
    .map((line) => line.split('\t'))
    .map(([name, detail]) => ({ names: [name], text: `${name}: no longer ${detail}` }));
  const steps = listUpgradeSteps(read(root, 'CHANGELOG.md'));
  const errors = [...lostFacts, ...listProtobufBreaks(root, IMAGE_FILE)]
    .filter(({ names }) => !steps.some((step) => names.every((name) => isNamed(name, step))))
    .map(({ names, text }) => `${text} (the step must name \`${names.join('` and `')}\`)`);
  if (errors.length === 0) return undefined;
  return `${errors.join('\n')}\nThese changes break programs of the release. Undo them, or add a list item for each to "Upgrade steps" under "Unreleased" in CHANGELOG.md.`;
}

export async function recordRelease(root) {
  writeFileSync(join(root, FACTS_FILE), `${(await listFacts(root)).join('\n')}\n`);
  return writeImage(root, IMAGE_FILE);
}

/** Returns the list items under "Upgrade steps" in the section "Unreleased". */
function listUpgradeSteps(changelog) {
  const findSection = (text, heading) =>
    text
      .split(new RegExp(`^(?=${heading.split(' ')[0]} )`, 'm'))
      .find((it) => it.startsWith(heading)) ?? '';
  return findSection(findSection(changelog, '## Unreleased'), '### Upgrade steps')
    .split(/^- /m)
    .slice(1);
}

/** A step names something as code. For a type or a command, that covers its members and options. */
function isNamed(name, step) {
  const quoted = [...step.matchAll(/`([^`]+)`/g)].map(([, text]) => text);
  return quoted.some(
    (text) =>
      name === text || (text !== 'rollcall' && ['.', ' '].some((it) => name.startsWith(text + it))),
  );
}

async function listFacts(root) {
  const types = [...readReports(join(root, BASELINE_DIR))].flatMap(([file, report]) =>
    [...listTypeFacts(report)].map(([name, detail]) => [
      name,
      `${detail} in ${file.split('.')[0]}`,
    ]),
  );
  const facts = [
    ...types,
    ...listCommands(root),
    ...listMetrics(root),
    ...(await listRoutes(root)),
  ];
  return [...new Set(facts.map((fact) => fact.join('\t')))].sort();
}

/** Reads the generated reference, which `npm test` compares with the CLI. */
function listCommands(root) {
  return read(root, 'docs/reference/cli.md')
    .split(/^#+ /m)
    .filter((section) => /^(rollcall |Options of every command)/.test(section))
    .flatMap((section) => {
      const command = /^rollcall .*/.exec(section)?.[0] ?? 'rollcall';
      // An option has a row, or is named after a link to the section that describes it.
      const flags = section.match(/(?<=^\| `(-\w, )?|^\[.*\]\(#.*\): .*`)--[\w-]+/gm) ?? [];
      return [[command, 'a command'], ...flags.map((flag) => [`${command} ${flag}`, 'an option'])];
    });
}

/** Reads the references of the metrics of members, agents and callers. */
function listMetrics(root) {
  const text = ['metrics', 'agent', 'balancing'].map((page) =>
    read(root, `docs/reference/${page}.md`),
  );
  const rows = text
    .join('')
    .matchAll(/^\| `(rollcall_\w+[a-z])(?:\{.*?\})?` \| (counter|gauge|histogram)?/gm);
  return [...rows].map(([, name, type = 'metric']) => [name, `a ${type}`]);
}

async function listRoutes(root) {
  const { ROUTES } = await import(
    pathToFileURL(join(root, 'dist/protocols/http/routes/route-table.js')).href
  );
  return ROUTES.map(({ verb, path }) => [`${verb.toUpperCase()} ${path}`, 'a REST route']);
}
